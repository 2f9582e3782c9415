//! Follows pages of the documentation as a reader does.

mod page;
pub mod quick_start;
pub mod tutorial;

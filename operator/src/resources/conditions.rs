//! Conditions of all kinds.

use seedbed_crds::Condition;

/// An object whose status has conditions.
pub trait HasConditions {
    /// Returns the conditions; none if the object has no status yet.
    fn conditions(&self) -> &[Condition];

    fn condition(&self, type_: &str) -> Option<&Condition> {
        find(self.conditions(), type_)
    }
}

macro_rules! has_conditions {
    ($($kind:ident),+) => {
        $(impl HasConditions for seedbed_crds::$kind {
            fn conditions(&self) -> &[Condition] {
                self.status.as_ref().map(|s| s.conditions.as_slice()).unwrap_or_default()
            }
        })+
    };
}

seedbed_crds::with_kinds!(has_conditions);

pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|c| c.type_ == type_)
}

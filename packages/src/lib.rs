//! Finds the programs that Seedbed needs and this machine lacks, and installs them.

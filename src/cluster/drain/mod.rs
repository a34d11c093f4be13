//! Checks a drain, with a forecast before it and a record of the applications that it disturbs.

pub(crate) mod disturbed;
pub mod forecast;

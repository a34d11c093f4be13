//! Rehearses the drains of a plan before it is confirmed.

pub(super) mod forecast;

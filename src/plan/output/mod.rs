//! A plan as text and as a page. Pure.

pub(super) mod description;
mod groups;
pub(super) mod page;
pub(super) mod phase_name;
pub(super) mod render;
mod summary;
pub(super) mod textdiff;

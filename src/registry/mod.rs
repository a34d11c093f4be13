//! A bundle as an OCI registry: served read-only, or pushed into an existing registry.
//!
//! This module uses hyper without a web framework. The names of repositories contain slashes, so a router for path
//! segments does not fit. Without a router, one function from request to response is enough.

mod activity;
mod answer;
mod body;
mod catalog;
mod names;
mod push;
mod routes;
mod server;
mod tls;
mod upload;

pub use activity::Pace;
pub use catalog::{Catalog, Manifest, Repository};
pub use names::{Place, image_path, place};
pub use push::{PushOptions, Pushed, push};
pub use server::{ServeOptions, serve};

//! A bundle as an OCI registry: served read-only, or pushed into an existing registry. Hosts pass blobs to each
//! other with the same protocol.
//!
//! This module uses hyper without a web framework. The names of repositories contain slashes, so a router for path
//! segments does not fit. Without a router, one function from request to response is enough.

mod activity;
mod answer;
mod body;
mod catalog;
mod fetch;
mod names;
mod presence;
mod push;
mod referrers;
mod relay;
mod routes;
mod server;
mod tls;
mod upload;

pub use activity::Pace;
pub use catalog::{Catalog, Manifest, Repository};
pub use fetch::{Fetch, Server};
pub use names::{Place, image_path, place, repositories};
pub use presence::{Presence, missing_images};
pub use push::{PushOptions, Pushed, push};
pub use relay::Relay;
pub use server::{ServeOptions, serve};

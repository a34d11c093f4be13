//! The client of OCI registries. Pulls, pushes and the downloads of files share TLS, proxies, logins, retries
//! and error messages.

pub(crate) mod http;
pub(crate) mod pull;
pub(crate) mod push;

pub use http::tls_init;
pub(crate) use http::tls_provider;

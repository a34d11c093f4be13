//! The HTTP client: connections, logins, retries and error messages.

mod answer;
mod body;
mod cause;
mod client;
mod docker;
mod fault;
mod login;
mod proxy;
mod retry;
mod trust;
mod web;

pub(crate) use answer::{LoggedIn, Refused};
pub(crate) use body::{Pieces, body};
pub(crate) use client::send;
pub use client::tls_init;
pub(crate) use client::{builder, certificates, tls_config_as};
pub(crate) use fault::{Settings, unreachable};
pub(crate) use login::{Login, authorized, base64_basic, read_password};
pub(crate) use retry::{ATTEMPTS, Attempts, FIRST_PAUSE, Failure, pause};
pub(crate) use trust::tls_provider;
pub(crate) use web::{Web, WebRequest};

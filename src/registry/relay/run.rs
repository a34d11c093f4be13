//! Runs a relay for as long as an operation has the lease of the host.

use std::path::Path;
use std::time::Duration;

use super::Relay;
use crate::core::error::{Error, Result};
use crate::registry::activity::Pace;
use crate::registry::server::{ServeOptions, Service, listen};
use crate::registry::tls::acceptor_of;

/// The pause between two looks at the lease.
const LEASE_PAUSE: Duration = Duration::from_secs(2);

impl Relay {
    /// Serves until the operation that has the lease of the host now loses it, releases it or stops renewing it. `ready` is
    /// called when the server listens.
    ///
    /// Errors: no operation has the lease, or the address cannot be used.
    pub async fn serve(self, ready: impl FnOnce(&str)) -> Result<()> {
        let lease = self.lease.clone();
        let token = token_of(&lease).ok_or_else(|| Error::refused("no operation has the lease of this host"))?;
        let stop = async {
            while token_of(&lease).as_ref() == Some(&token) {
                tokio::time::sleep(LEASE_PAUSE).await;
            }
        };
        let tls = acceptor_of(&self.certificate, &self.tls_key)?;
        let (allow, pace) = (Vec::new(), Pace::default());
        let options = ServeOptions { listen: self.listen, tls: None, quiet: true, allow, manifests: false, pace };
        listen(Service::Store(self), Some(tls), &options, stop, ready).await
    }
}

/// The token of a lease that has not expired. `lease.sh` describes the file.
fn token_of(lease: &Path) -> Option<String> {
    let text = crate::core::text::read(lease).ok()?;
    let mut lines = text.lines();
    let (token, until) = (lines.next()?, lines.nth(1)?.parse::<i64>().ok()?);
    (until > chrono::Utc::now().timestamp()).then(|| token.to_owned())
}

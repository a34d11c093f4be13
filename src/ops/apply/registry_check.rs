//! Checks that the site's registry has the images which the nodes will pull from it.

use crate::action::Action;
use crate::core::error::{Error, Result};
use crate::core::refusal::listed;
use crate::inventory::{Check, RegistryMode};
use crate::ops::driver::content::Content;
use crate::ops::driver::site::Site;
use crate::plan::{Plan, pulled_images};
use crate::registry::Presence;

/// Warns of images that an external registry lacks. The warning is no part of the plan, so a push does not outdate that.
///
/// Errors (`Refused`): the plan installs charts or manifests, and the nodes could not pull one of their images.
pub(in crate::ops) async fn check_registry(site: &Site<'_>, bundle: &dyn Content, plan: &Plan) -> Result<()> {
    let inv = site.inv;
    let Some(url) = inv.registry.urls.first().filter(|_| inv.registry.mode == RegistryMode::External) else {
        return Ok(());
    };
    let Presence { missing, need_tokens } = match bundle.missing_in_registry(inv).await {
        Ok(presence) => presence,
        Err(error) => {
            site.env.warn(format!(
                "failed to check from this machine that the registry has the images: {}",
                error.in_short()
            ));
            return Ok(());
        }
    };
    for url in need_tokens {
        site.env.warn(format!("{url} accepts only tokens, and so refuses the nodes: set registry.tokens = true"));
    }
    if missing.is_empty() {
        return Ok(());
    }
    let target: Vec<&str> = url.split('/').nth(2).into_iter().chain(inv.registry.prefix.as_deref()).collect();
    let remedy =
        format!("run `provision bundle push {} -b BUNDLE`, with the options for its CA and login", target.join("/"));
    let installs = plan
        .steps
        .iter()
        .any(|step| matches!(step.action, Action::HelmRelease(_) | Action::KeepObjects(_) | Action::ApplyManifest(_)));
    let pulled = pulled_images(inv, bundle.manifest());
    let needed: Vec<&str> = missing.iter().map(String::as_str).filter(|image| pulled.contains(image)).collect();
    if installs && !needed.is_empty() && !inv.preflight.ignores(Check::Images) {
        let message = format!("the registry {url} lacks images that the nodes must pull: {}", listed(needed));
        return Err(Error::refused(format!("{message}; nothing was changed")).hint(remedy));
    }
    let names = listed(missing.iter().map(String::as_str));
    site.env.warn(format!("the registry {url} lacks images of the bundle: {names}; {remedy}"));
    Ok(())
}

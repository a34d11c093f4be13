//! `provision bundle inspect` and `provision bundle sbom`

use std::fmt::Write as _;
use std::path::Path;

use super::args::SbomForm;
use crate::bundle::{self, Bundle, Known, NamedBy, NamedImage, image_labels};
use crate::cli::shared::write_whole;
use crate::core::error::{Context as _, Result};
use crate::core::escape::visible;
use crate::report::Format;
use crate::report::streams::print_document;

pub(super) async fn inspect(path: &Path, page: Option<&Path>, format: Format) -> Result<()> {
    let opened = Bundle::open_any(path)?;
    let mut contents = bundle::contents(opened.manifest(), &image_labels(&opened).await);
    contents.delta = bundle::delta_contents(&opened);
    if let Some(page) = page {
        write_whole(page, &visible(&bundle::html(&contents)?))?;
        eprintln!("{}: written", page.display());
    }
    if format == Format::Json {
        let json = serde_json::to_string_pretty(&contents).context(|| "failed to write the contents as JSON".into())?;
        print_document(&format!("{json}\n"));
    } else if page.is_none() {
        print_document(&bundle::text(&contents));
    }
    Ok(())
}

/// Prints which release, object and field names an image.
pub(super) fn why(path: &Path, image: &str, format: Format) -> Result<()> {
    let found = bundle::why(&Known::load(path)?, image)?;
    if format == Format::Json {
        let json = serde_json::to_string_pretty(&found).context(|| "failed to write the answer as JSON".into())?;
        print_document(&visible(&format!("{json}\n")));
        return Ok(());
    }
    let mut text = String::new();
    for why in &found {
        let _ = writeln!(text, "{}{}", why.image, if why.held { "" } else { " (not included)" });
        for naming in &why.named {
            let _ = writeln!(text, "  {}: {} ({})", naming.of, naming.named, how(&naming.named));
        }
        if why.named.is_empty() {
            text.push_str(
                "  no chart or manifest names it: kubeadm, the endpoint or the health check needs it, or the lock is \
                 of an earlier version, which recorded less\n",
            );
        }
    }
    print_document(&visible(&text));
    Ok(())
}

/// How an image is named, as text for people.
pub(super) fn how(named: &NamedImage) -> String {
    match (named.by, &named.reason) {
        (NamedBy::Container, _) => "container".into(),
        (NamedBy::Inventory, _) => "added".into(),
        (NamedBy::Possible, _) => "possible image, added".into(),
        (NamedBy::Table, _) => "from the table, added".into(),
        (NamedBy::Dismissed, None) => "dismissed".into(),
        (NamedBy::Dismissed, Some(reason)) => format!("dismissed: {reason}"),
    }
}

pub(super) async fn sbom(path: &Path, form: SbomForm, out: Option<&Path>) -> Result<()> {
    let opened = Bundle::open(path)?;
    let labels = image_labels(&opened).await;
    let text = match form {
        SbomForm::Cyclonedx => bundle::cyclonedx(opened.manifest(), &labels),
        SbomForm::Spdx => bundle::spdx(opened.manifest(), &labels),
    };
    match out {
        Some(out) => write_whole(out, &text)?,
        None => print_document(&text),
    }
    Ok(())
}

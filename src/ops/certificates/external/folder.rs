//! The directory that takes requests to the external CAs and certificates back.

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::collect::Collected;
use crate::cluster::kubeadm::{Authority, Request};
use crate::core::error::{Context as _, Error, Result};
use crate::core::output::{PUBLIC, directory_of, refuse_foreign, replace};
use crate::inventory::Inventory;

/// The expected path of the certificate for a request.
pub(super) fn certificate(dir: &Path, host: &str, request: &Request) -> PathBuf {
    dir.join(host).join(format!("{}.crt", request.name))
}

/// Writes `DIR/HOST/NAME.csr` for each request, with the extensions of its certificate in `NAME.ext`. Also writes
/// `DIR/index.json` for programs and `DIR/README.txt` for people.
///
/// Errors: a file cannot be written, or would replace one of another kind. Nothing is written in the latter case.
pub fn write_requests(dir: &Path, inv: &Inventory, all: &[Collected]) -> Result<()> {
    let mut files = vec![
        Listed { path: dir.join("index.json"), text: format!("{:#}\n", index(inv, all)), mark: "\"requests\": [" },
        Listed { path: dir.join("README.txt"), text: readme(inv, all), mark: "provision certs install" },
    ];
    for Collected { host, request, csr } in all {
        let path = |ending: &str| dir.join(host).join(format!("{}.{ending}", request.name));
        files.push(Listed { path: path("csr"), text: csr.clone(), mark: "BEGIN CERTIFICATE REQUEST" });
        files.push(Listed { path: path("ext"), text: extensions(request), mark: "basicConstraints = critical" });
    }

    for Listed { path, mark, .. } in &files {
        refuse_foreign(path, "a file of `provision certs csr`", |old| old.contains(mark))?;
    }
    // The index comes last, so that it lists no missing request.
    for Listed { path, text, .. } in files.iter().rev() {
        std::fs::create_dir_all(directory_of(path))
            .and_then(|()| replace(path, text.as_bytes(), PUBLIC))
            .context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(())
}

/// A file of the directory.
struct Listed {
    path: PathBuf,
    text: String,
    /// What each file of its kind contains.
    mark: &'static str,
}

/// The path and the content of the certificate for a request. `None` when there is no such file.
///
/// Errors (`Invalid`): the file is too large or is not readable text.
pub fn read_certificate(dir: &Path, host: &str, request: &Request) -> Result<Option<(PathBuf, String)>> {
    let path = certificate(dir, host, request);
    let reading = || format!("failed to read {}", path.display());
    if std::fs::metadata(&path).is_err_and(|e| e.kind() == ErrorKind::NotFound) {
        return Ok(None);
    }
    let text = crate::core::text::read(&path).map_err(|e| {
        Error::invalid(reading()).source(e).hint("certificates come in PEM: `openssl x509 -inform der -in FILE`")
    })?;
    Ok(Some((path, text)))
}

fn subject(request: &Request) -> String {
    let group = request.organization.as_ref().map(|o| format!("O={o}, ")).unwrap_or_default();
    format!("{group}CN={}", request.common_name)
}

/// The extensions of the certificate in the format of openssl's `-extfile`.
fn extensions(request: &Request) -> String {
    let usages: Vec<&str> = request.usages.iter().map(|u| u.openssl()).collect();
    let mut text = format!(
        "basicConstraints = critical, CA:FALSE\nkeyUsage = critical, digitalSignature\nextendedKeyUsage = {}\n",
        usages.join(", ")
    );
    if !request.sans.is_empty() {
        let kind = |name: &String| if name.parse::<std::net::IpAddr>().is_ok() { "IP" } else { "DNS" };
        let names: Vec<String> = request.sans.iter().map(|n| format!("{}:{n}", kind(n))).collect();
        let _ = writeln!(text, "subjectAltName = {}", names.join(", "));
    }
    text
}

fn index(inv: &Inventory, all: &[Collected]) -> serde_json::Value {
    let one = |a: &Collected| {
        let usages: Vec<&str> = a.request.usages.iter().map(|u| u.openssl()).collect();
        json!({
            "host": a.host, "name": a.request.name, "ca": a.request.authority.setting(),
            "request": format!("{}/{}.csr", a.host, a.request.name),
            "certificate": format!("{}/{}.crt", a.host, a.request.name),
            "extensions": format!("{}/{}.ext", a.host, a.request.name),
            "common_name": a.request.common_name, "organization": a.request.organization,
            "subject_alternative_names": a.request.sans, "key_usage": ["digitalSignature"],
            "extended_key_usage": usages,
        })
    };
    json!({ "cluster": inv.cluster.name, "requests": all.iter().map(one).collect::<Vec<_>>() })
}

fn readme(inv: &Inventory, all: &[Collected]) -> String {
    let mut text = format!(
        "Requests for the certificates of cluster {}.\n\n\
         Sign each HOST/NAME.csr with the CA that is listed below. Save the certificate in PEM, without others, as\n\
         HOST/NAME.crt beside it. Kubernetes reads CN as the user and O as the group: give each certificate only the\n\
         subject, names and usages that are listed below, whatever else its request has. HOST/NAME.ext has the\n\
         extensions for openssl. None is a CA. The keys are on the nodes and stay there. Then:\n\n\
         \x20   provision certs install -i INVENTORY --from DIR\n\n\
         With openssl 3, for example:\n\n\
         \x20   openssl x509 -req -in HOST/NAME.csr -extfile HOST/NAME.ext -CA ca.crt -CAkey ca.key -days 365 -out HOST/NAME.crt\n",
        inv.cluster.name
    );
    for authority in Authority::ALL {
        let own: Vec<&Collected> = all.iter().filter(|a| a.request.authority == authority).collect();
        if own.is_empty() {
            continue;
        }
        let of = inv.certificates.files().into_iter().find(|(name, _)| *name == authority.setting());
        let file = of.and_then(|(_, file)| file).map(|f| f.display().to_string()).unwrap_or_default();
        let _ = write!(text, "\nTo be signed by the CA of {file} ({}):\n\n", authority.setting());
        for a in own {
            let usages: Vec<&str> = a.request.usages.iter().map(|u| u.openssl()).collect();
            let _ = writeln!(text, "  {}/{}.csr", a.host, a.request.name);
            let _ = writeln!(
                text,
                "    subject  {}\n    usage    digitalSignature; {}",
                subject(&a.request),
                usages.join(", ")
            );
            if !a.request.sans.is_empty() {
                let _ = writeln!(text, "    names    {}", a.request.sans.join(", "));
            }
        }
    }
    text
}

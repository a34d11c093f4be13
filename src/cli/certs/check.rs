//! `provision certs check`

use std::path::Path;
use std::process::ExitCode;

use chrono::{DateTime, SecondsFormat, Utc};
use serde_json::json;

use crate::cli::shared::{Global, load};
use crate::cluster::facts::gather_certificates;
use crate::cluster::kubeadm::{Certificate, Validity, days_left, validity};
use crate::cluster::state::Serving;
use crate::core::error::{Kind, Result};
use crate::ops::serving;
use crate::report::Format;

/// The exit code when a certificate has too few days left, or a kubelet has none of the cluster's CA.
const TOO_FEW_DAYS: u8 = 2;

pub(super) async fn check(path: &Path, days: u32, global: &Global) -> Result<ExitCode> {
    let inv = load(path)?;
    let (hosts, mut errors) = global.env(&inv).connect_some(&inv.machines()).await;
    let mut rows: Vec<(String, Certificate)> = Vec::new();
    for (host, found) in gather_certificates(&inv, &hosts, global.hosts_at_once(&inv)).await {
        match found {
            Ok(found) => rows.extend(found.into_iter().map(|c| (host.clone(), c))),
            Err(error) => errors.push(error),
        }
    }
    let serving = serving(&inv, &hosts).await.unwrap_or_else(|error| {
        errors.push(error);
        Serving::default()
    });
    let now = Utc::now();
    let validity_of = |c: &Certificate| validity(c, now.timestamp(), days);
    // The certificate that expires first comes first. Equal ones are sorted by host and path.
    rows.sort_by(|(host, a), (other, b)| (a.not_after, host, &a.path).cmp(&(b.not_after, other, &b.path)));
    let bad = rows.iter().filter(|(_, c)| validity_of(c) != Validity::Ok).count();
    let kubelets = serving.problems();
    if global.format == Format::Json {
        let certificates: Vec<_> = rows
            .iter()
            .map(|(host, c)| {
                json!({
                    "host": host, "path": c.path, "subject": c.subject, "issuer": c.issuer, "ca": c.ca,
                    "not_before": time(c.not_before), "not_after": time(c.not_after),
                    "days_left": days_left(c.not_after, now.timestamp()), "standing": validity_of(c),
                })
            })
            .collect();
        let said: Vec<String> = errors.iter().map(ToString::to_string).collect();
        let healthy = bad == 0 && kubelets.is_empty() && errors.is_empty();
        let report = json!({
            "cluster": inv.cluster.name, "checked_at": time(now.timestamp()), "days": days,
            "healthy": healthy, "well": healthy, "certificates": certificates,
            "kubelets": kubelets, "errors": said,
        });
        println!("{report:#}");
    } else {
        print!("{}", table(&rows, now.timestamp(), days));
        println!("{} certificates on {} hosts, {bad} with fewer than {days} days", rows.len(), hosts.len());
        kubelets.iter().for_each(|(node, why)| println!("{node}: {why}"));
        if !kubelets.is_empty() {
            println!("`provision certs renew` approves the requests that match the inventory");
        }
    }
    for (user, count) in &serving.others {
        eprintln!(
            "Warning: {user} has {count} pending requests for certificates of kubelets, and is no node of the inventory"
        );
    }
    // Errors decide the exit code, because certificates that could not be read may have expired.
    if let Some(worst) = errors.iter().position(|e| e.kind() == Kind::Unreachable).or((!errors.is_empty()).then_some(0))
    {
        let first = errors.swap_remove(worst);
        for other in &errors {
            eprintln!("Warning: {other}");
        }
        return Err(first);
    }
    Ok(if bad == 0 && kubelets.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(TOO_FEW_DAYS) })
}

fn time(seconds: i64) -> String {
    DateTime::<Utc>::from_timestamp(seconds, 0)
        .map_or_else(|| seconds.to_string(), |t| t.to_rfc3339_opts(SecondsFormat::Secs, true))
}

fn table(rows: &[(String, Certificate)], now: i64, days: u32) -> String {
    let width = |header: &str, of: &dyn Fn(&(String, Certificate)) -> usize| {
        rows.iter().map(of).chain([header.len()]).max().unwrap_or(0)
    };
    let (host, path) = (width("host", &|r| r.0.len()), width("certificate", &|r| r.1.path.len()));
    let subject = width("subject", &|r| r.1.subject.len());
    let mut out = format!(
        "{:<host$}  {:<path$}  {:>6}  {:<13}  {:<subject$}  issuer\n",
        "host", "certificate", "days", "", "subject"
    );
    for (name, c) in rows {
        let word = match validity(c, now, days) {
            Validity::Ok => "",
            Validity::Expiring => "EXPIRES SOON",
            Validity::NotYetValid => "NOT YET VALID",
            Validity::Expired => "EXPIRED",
        };
        let left = days_left(c.not_after, now);
        out += &format!(
            "{name:<host$}  {:<path$}  {left:>6}  {word:<13}  {:<subject$}  {}\n",
            c.path, c.subject, c.issuer
        );
    }
    out
}

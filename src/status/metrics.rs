//! The status as metrics in Prometheus's text format.

use std::fmt::Write as _;

use chrono::DateTime;

use super::hosts::{Health, HostRow};
use super::model::Status;
use crate::core::escape::prometheus_label;
use crate::core::metrics::{self, Metric};

/// Returns the metrics, for the textfile collector of node_exporter. All are gauges with the label `cluster`.
#[must_use]
pub fn metrics(status: &Status) -> String {
    let mut out = Metrics { text: String::new(), cluster: prometheus_label(&status.cluster) };
    let flag = |value: bool| f64::from(u8::from(value));
    out.one(&metrics::HEALTHY, flag(status.healthy));
    out.one(&metrics::API_HEALTHY, flag(status.endpoint_health.as_deref() == Some("ok")));
    let seconds = |time: &str| DateTime::parse_from_rfc3339(time).map_or(0, |at| at.timestamp());
    out.one(&metrics::CHECKED, number(seconds(&status.checked_at)));
    out.one(&metrics::DRIFT, count(status.drift.len()));
    if let Some(etcd) = &status.etcd {
        out.one(&metrics::ETCD_HEALTHY, flag(etcd.answering >= etcd.quorum));
        out.one(&metrics::ETCD_VOTERS, count(etcd.voters));
        out.one(&metrics::ETCD_ANSWERING, count(etcd.answering));
        out.one(&metrics::ETCD_QUORUM, count(etcd.quorum));
        if let Some(bytes) = etcd.db_bytes {
            out.one(&metrics::ETCD_DB, number(i64::try_from(bytes).unwrap_or(i64::MAX)));
        }
    }
    if let Some(last) = &status.last_operation {
        out.one(&metrics::OPERATION, number(seconds(&last.started)));
        if let Some(ok) = last.ok {
            out.one(&metrics::OPERATION_OK, flag(ok));
        }
    }
    out.text += &metrics::HOST_HEALTHY.head();
    for host in &status.hosts {
        out.host(&metrics::HOST_HEALTHY, host, "", flag(host.health != Health::Bad));
    }
    out.text += &metrics::CERTIFICATE.head();
    for host in &status.hosts {
        for (path, end) in &host.certificates {
            let path = format!(",path=\"{}\"", prometheus_label(path));
            out.host(&metrics::CERTIFICATE, host, &path, number(*end));
        }
    }
    backups(&mut out, status, seconds(&status.checked_at));
    out.text
}

/// The metrics of the scheduled backups, in a cluster that has them. `now` is in seconds since the epoch.
fn backups(out: &mut Metrics, status: &Status, now: i64) {
    let all: Vec<_> = status.hosts.iter().filter_map(|host| Some((host, host.backups.as_ref()?))).collect();
    let drills: Vec<_> = all.iter().filter_map(|(host, backups)| Some((*host, backups.drill.as_ref()?))).collect();
    let created: Vec<_> =
        all.iter().filter_map(|(host, backups)| Some((*host, number(now - backups.age_s?)))).collect();
    let drilled = drills.iter().map(|(host, drill)| (*host, number(now - drill.age_s))).collect();
    let proved = drills.iter().map(|(host, drill)| (*host, f64::from(u8::from(drill.drilled.is_proved())))).collect();
    for (metric, values) in [(&metrics::BACKUP, created), (&metrics::DRILL, drilled), (&metrics::DRILL_SUCCESS, proved)]
    {
        if !values.is_empty() {
            out.text += &metric.head();
        }
        values.into_iter().for_each(|(host, value)| out.host(metric, host, "", value));
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has only floating point numbers")]
fn number(value: i64) -> f64 {
    value as f64
}

fn count(value: usize) -> f64 {
    number(i64::try_from(value).unwrap_or(i64::MAX))
}

struct Metrics {
    text: String,
    cluster: String,
}

impl Metrics {
    fn one(&mut self, metric: &Metric, value: f64) {
        self.text += &metric.head();
        let _ = writeln!(self.text, "{}{{cluster=\"{}\"}} {value}", metric.name, self.cluster);
    }

    /// Adds the value of one host. `more` are further labels, each after a comma.
    fn host(&mut self, metric: &Metric, host: &HostRow, more: &str, value: f64) {
        let (name, host) = (metric.name, prometheus_label(&host.name));
        let _ = writeln!(self.text, "{name}{{cluster=\"{}\",host=\"{host}\"{more}}} {value}", self.cluster);
    }
}

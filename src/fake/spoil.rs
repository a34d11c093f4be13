//! Answers that a host fails to give.

use std::collections::BTreeSet;

use super::api::Request;
use super::world::World;
use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};

/// The resources whose reads fail one at a time. The others fail together, as [`Query::Api`].
const RESOURCES: [&str; 4] = ["nodes", "pods", "poddisruptionbudgets", "replicasets"];

/// What a host reads for a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Read {
    Query(Query),
    /// A request for one of [`RESOURCES`].
    Resource(&'static str),
    /// The images of containerd.
    Images,
    /// A `kubectl get` that a step runs as a command.
    Kubectl,
    /// A file, a directory or a unit. When one is unreadable, the whole round trip fails.
    Host,
}

/// How a read fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spoil {
    /// The script prints nothing, and exits with 1.
    Fail,
    /// The script is ended after the first half of its output.
    TimeOut,
    /// The script succeeds, and prints something else.
    Garbage,
}

/// The reads so far, and the one that fails.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reads {
    /// Each read with its host, when a test asks for them.
    pub done: Option<BTreeSet<(Read, String)>>,
    pub spoiled: Option<SpoiledRead>,
}

/// A read that fails every time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpoiledRead {
    pub read: Read,
    /// `None`: on all hosts.
    pub host: Option<String>,
    pub how: Spoil,
}

impl SpoiledRead {
    fn applies(&self, read: Read, name: &str) -> bool {
        self.read == read && self.host.as_deref().is_none_or(|host| host == name)
    }
}

impl World {
    /// Records a `kubectl get`, and returns whether it fails.
    pub(super) fn kubectl_fails(&mut self, name: &str) -> bool {
        if let Some(done) = &mut self.reads.done {
            done.insert((Read::Kubectl, name.to_owned()));
        }
        self.reads.spoiled.as_ref().is_some_and(|spoiled| spoiled.applies(Read::Kubectl, name))
    }

    /// Returns the answer of machine `name`, as far as it can give one.
    pub(super) fn read(&mut self, name: &str, probe: &Probe) -> Result<Answer> {
        let read = match probe {
            Probe::Shell(Query::Api, args) => {
                let is_requested = |plural: &&str| args.iter().any(|url| Request::of(url).plural == *plural);
                RESOURCES.into_iter().find(is_requested).map_or(Read::Query(Query::Api), Read::Resource)
            }
            Probe::Shell(query, _) => Read::Query(*query),
            Probe::Images => Read::Images,
            _ => Read::Host,
        };
        if let Some(done) = &mut self.reads.done {
            done.insert((read, name.to_owned()));
        }
        let answer = self.answer(name, probe);
        let is_spoiled = |spoiled: &&SpoiledRead| spoiled.applies(read, name);
        let Some(spoiled) = self.reads.spoiled.as_ref().filter(is_spoiled) else { return Ok(answer) };
        let printed = answer.transcript().0;
        Ok(match (read, spoiled.how) {
            (Read::Host, _) => return Err(Error::failed("failed to read a file").on(name)),
            (Read::Images, _) => Answer::Absent,
            (_, Spoil::Fail) => Answer::exited(1, "Input/output error"),
            (_, Spoil::TimeOut) => Answer::timed_out(printed.chars().take(printed.len() / 2).collect()),
            (_, Spoil::Garbage) => Answer::printed("<html>\n<h1>502 Bad Gateway</h1>\n</html>\n"),
        })
    }
}

//! Lines for work outside a plan, like that of `bundle lock`. It has no phases, and no known number of steps. Pure.

use crate::core::Outcome;
use crate::inventory::Arch;

/// By the first part of a step's id, what the step does with the object of its title.
const VERBS: [Verb; 5] = [
    Verb { work: "lock", imperative: "lock", past: "locked" },
    Verb { work: "build", imperative: "add", past: "added" },
    Verb { work: "read", imperative: "read", past: "read" },
    Verb { work: "write", imperative: "write", past: "wrote" },
    Verb { work: "push", imperative: "push", past: "pushed" },
];

/// The seconds from which a line says how long its step took.
const NOTICEABLE_S: f64 = 1.0;

struct Verb {
    work: &'static str,
    imperative: &'static str,
    past: &'static str,
}

/// A step outside a plan. Its id is `<work>/<host>/<what>`, with the host `-` for this machine.
pub(super) struct Local<'a> {
    work: &'a str,
    host: &'a str,
    what: &'a str,
}

impl<'a> Local<'a> {
    /// `None` for a step of a plan.
    pub(super) fn of(step: &'a str) -> Option<Self> {
        let (work, rest) = step.split_once('/')?;
        let (host, what) = rest.split_once('/')?;
        (host == "-" || work == "lab").then_some(Self { work, host, what })
    }

    /// Whether the step pushes a blob, or a manifest that has no tag.
    pub(super) fn is_detail(&self) -> bool {
        self.work == "push" && (!self.what.contains(':') || self.what.contains(":sha256:"))
    }

    /// The line for a message about the running step.
    pub(super) fn aside(&self, title: &str, text: &str) -> String {
        if text.starts_with("Warning: ") { text.to_owned() } else { format!("{}: {text}", self.task(title)) }
    }

    /// The line for the end of the step.
    pub(super) fn ended(&self, title: &str, outcome: &Outcome, seconds: f64) -> String {
        let time = if seconds < NOTICEABLE_S { String::new() } else { format!(" in {seconds:.1}s") };

        match (outcome, self.verb()) {
            (Outcome::Failed { error }, _) => format!("{}: FAILED: {error}", self.task(title)),
            (Outcome::Skipped { why }, _) => format!("{}: skipped: {why}", self.task(title)),
            (Outcome::Changed, Some(verb)) => format!("{} {}{time}", verb.past, self.object(title)),
            (Outcome::Unchanged, Some(_)) => format!("{}: unchanged", self.object(title)),
            (Outcome::Changed | Outcome::Unchanged, None) => format!("{}: done{time}", self.task(title)),
        }
    }

    fn verb(&self) -> Option<&'static Verb> {
        VERBS.iter().find(|verb| verb.work == self.work)
    }

    /// The step as an imperative. Without a verb, its title is one.
    fn task(&self, title: &str) -> String {
        match self.verb() {
            Some(verb) => format!("{} {}", verb.imperative, self.object(title)),
            None if self.host == "-" => title.to_owned(),
            None => format!("{}: {title}", self.host),
        }
    }

    /// The steps for several architectures have the same title, and differ in their ids.
    fn object(&self, title: &str) -> String {
        let object = title.strip_prefix(&format!("{} ", self.work)).unwrap_or(title);

        match self.what.rsplit('-').next().and_then(Arch::from_uname).map(Arch::as_str) {
            Some(arch) if !object.contains(arch) => format!("{object} for {arch}"),
            _ => object.to_owned(),
        }
    }
}

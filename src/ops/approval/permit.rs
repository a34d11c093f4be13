//! Whether a command may change the cluster now, and with which steps.

use std::path::PathBuf;

use chrono::{DateTime, SecondsFormat, Utc};
use futures::StreamExt as _;

use super::record::{Progress, Record, read};
use super::saved::SavedPlan;
use super::signers::compare_signers;
use crate::cluster::facts::{Facts, observe};
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::shell_quote;
use crate::core::node_paths::{APPROVALS_FILE, PLANS_FILE};
use crate::core::refusal::{lines_up_to, listed_up_to};
use crate::core::state::{path_part, private_dir};
use crate::core::{Approval, write_private};
use crate::host::{FileSpec, Probe};
use crate::inventory::{Inventory, OUTSIDE_LIMIT, Trust};
use crate::ops::{Env, Hosts, Request};
use crate::plan::{Change, Coverage, Loss, Plan, Step, other_content, other_hosts, other_inputs};

const NEW_PLAN: &str = "save a new plan with --save-plan FILE, and let the approvers sign it";
/// How many steps or approvers an error lists.
const LISTED: usize = 10;

/// The permission of one command.
pub(in crate::ops) struct Permit<'a> {
    env: &'a Env,
    inv: &'a Inventory,
    request: &'a Request,
    command: String,
    saved: Option<SavedPlan>,
    /// The approvers who signed it, and whether they are fewer than required.
    by: (Vec<String>, bool),
    here: Record,
    on_hosts: Record,
    /// The hosts whose record counts.
    keepers: Vec<String>,
    /// The note about `--replace-signers`, when the command needs that option.
    replaced_signers: Option<String>,
}

impl<'a> Permit<'a> {
    /// Checks what needs no host. `frame` is the plan without steps.
    pub(in crate::ops) fn before_hosts(
        env: &'a Env,
        inv: &'a Inventory,
        request: &'a Request,
        frame: &Plan,
    ) -> Result<Self> {
        let saved = request.saved.as_deref().map(SavedPlan::read).transpose()?;
        let command = frame.subject.as_ref().map(|subject| subject.command.clone()).unwrap_or_default();
        let (here, on_hosts) = Default::default();
        let mut permit = Self {
            env,
            inv,
            request,
            command,
            saved,
            by: Default::default(),
            here,
            on_hosts,
            keepers: Vec::new(),
            replaced_signers: None,
        };
        permit.refuse_passed_window()?;
        if permit.is_needed() {
            permit.here = permit.read_here()?;
            // Only the hosts know whether a change began in a window that has ended.
            if permit.change().not_before.is_some_and(|begin| env.now() < begin) || permit.saved.is_none() {
                permit.closed_window().map_or(Ok(()), Err)?;
            }
            permit.require(&inv.trust, "the inventory")?;
        }
        if let Some(saved) = &permit.saved {
            refuse_stale(&other_inputs(&saved.plan, frame))?;
            permit.refuse_used()?;
        }
        permit.refuse_expired()?;
        Ok(permit)
    }

    /// Checks what the hosts record. Control planes decide; other hosts only when no control plane of the cluster answers,
    /// so that a worker can neither prevent a change nor reopen a used plan.
    pub(in crate::ops) async fn on_hosts(&mut self, hosts: &Hosts, facts: &Facts, frame: &Plan) -> Result<()> {
        let has_bundle = frame.subject.as_ref().is_some_and(|subject| subject.bundle_signers.is_some());
        if has_bundle {
            self.replaced_signers = compare_signers(self.env, self.inv, hosts, facts).await?;
        }
        if self.request.prepare && self.replaced_signers.is_some() {
            self.require(&self.inv.trust, "the inventory")?;
        }
        if !self.is_needed() {
            return Ok(());
        }
        let cluster = &self.inv.cluster.name;
        let is_ours = |name: &String| facts.hosts.get(name).is_some_and(|h| h.state.claim.as_ref() == Some(cluster));
        self.keepers = self.inv.control_planes().into_iter().map(|node| node.name).filter(is_ours).collect();
        if self.keepers.is_empty() {
            self.keepers = hosts.keys().cloned().collect();
        }
        let [rule, plans] = [APPROVALS_FILE, PLANS_FILE].map(|path| Probe::Content(path.into()));
        let asked = self.keepers.iter().map(|name| (name.clone(), vec![rule.clone(), plans.clone()])).collect();
        for (name, answers) in observe(hosts, &asked, self.env.probing.concurrency).await? {
            match read::<Trust>(answers.get(&rule)).filter(|_| is_ours(&name)) {
                Some(Some(trust)) if trust.approvals > 0 => {
                    self.require(&trust, &format!("{APPROVALS_FILE} on {name}"))?
                }
                Some(_) if self.env.without_approval.is_none() => {
                    let hint = "repair it with `provision apply --without-approval REASON`";
                    return Err(damaged(APPROVALS_FILE).on(name).hint(hint));
                }
                _ => {}
            }
            match read::<Record>(answers.get(&plans)) {
                Some(Some(record)) => self.on_hosts.merge(&record),
                Some(None) if self.saved.is_some() => {
                    return Err(damaged(PLANS_FILE).on(name).hint("copy it from another control plane, or remove it"));
                }
                _ => {}
            }
        }
        let Some(saved) = &self.saved else { return Ok(()) };
        self.refuse_used()?;
        self.refuse_expired()?;
        refuse_stale(&other_hosts(&saved.plan, frame, self.on_hosts.progress(&saved.digest) == Progress::New))?;
        self.closed_window().map_or(Ok(()), Err)
    }

    /// Compares the plan of this run with the saved one, and returns it with the ticket and the window of that one. `loss`
    /// has all skipped workers that the command tolerates.
    pub(in crate::ops) fn compare(&self, plan: Plan, mut loss: Loss) -> Result<Plan> {
        let Some(saved) = self.saved() else { return Ok(plan) };
        // The inventory and `--limit` skip the same hosts as when the plan was saved.
        let is_new = |name: &String| !saved.skipped.contains_key(name) && !self.inv.skips(name);
        loss.hosts.retain(|name| is_new(name) && plan.skipped.get(name).is_some_and(|why| why != OUTSIDE_LIMIT));
        match self.progress() {
            Progress::New => refuse_stale(&other_content(saved, &plan, &loss))?,
            _ => self.allows(&plan.steps, "nothing more was changed")?,
        }
        Ok(Plan { change: Some(self.change()).filter(|change| *change != Change::default()), ..plan })
    }

    /// Refuses steps that the approvers of the saved plan did not see. `state` says what was changed.
    pub(in crate::ops) fn allows(&self, steps: &[Step], state: &str) -> Result<()> {
        let Some(coverage) = self.saved().map(Coverage::of) else { return Ok(()) };
        let unseen: Vec<&Step> = steps.iter().filter(|step| !coverage.allows(step)).collect();
        if unseen.is_empty() {
            return Ok(());
        }
        let lines = lines_up_to(LISTED, unseen.iter().map(|s| format!("{}: {}", s.host, s.title()))).join("\n  ");
        Err(Error::refused(format!("the plan is stale: it does not have these steps; {state}:\n  {lines}"))
            .hint(NEW_PLAN))
    }

    pub(in crate::ops) fn saved(&self) -> Option<&Plan> {
        self.saved.as_ref().map(|saved| &saved.plan)
    }

    pub(in crate::ops) fn progress(&self) -> Progress {
        let of = |saved: &SavedPlan| self.here.progress(&saved.digest).max(self.on_hosts.progress(&saved.digest));
        self.saved.as_ref().map_or(Progress::New, of)
    }

    /// The error when the change may not begin now. A change that has begun continues after its window.
    pub(in crate::ops) fn closed_window(&self) -> Option<Error> {
        let (change, now) = (self.change(), self.env.now());
        let closed = match (change.not_before.filter(|_| !self.request.prepare), change.last_start()) {
            _ if !self.is_needed() || self.progress() != Progress::New => return None,
            (Some(begin), _) if now < begin => format!("begins at {}", time(begin)),
            (_, Some(end)) if now > end => format!("ended at {}", time(end)),
            _ => return None,
        };
        let message = format!("the change window of the plan {closed}, and it is {}; nothing was changed", time(now));
        Some(Error::refused(message).hint("apply the plan within its window, or create and approve a new plan"))
    }

    /// Errors (`Refused`): the run, or its window, is after the date that the approvers have signed.
    fn refuse_expired(&self) -> Result<()> {
        let (change, now) = (self.change(), self.env.now());
        let Some(last) = change.valid_until else { return Ok(()) };

        let (why, hint) = match change.window_end {
            _ if now > last => (format!("it is {}", time(now)), NEW_PLAN),
            Some(end) if end > last => (format!("the window ends at {}", time(end)), "pass an earlier --window-end"),
            _ => return Ok(()),
        };
        Err(Error::refused(format!("the plan is valid until {}, and {why}; nothing was changed", time(last)))
            .hint(hint))
    }

    /// Errors (`Refused`): a plan is saved for a window that has passed, so it could never run.
    fn refuse_passed_window(&self) -> Result<()> {
        let now = self.env.now();
        let Some(end) = self.request.change.last_start().filter(|end| self.request.save.is_some() && *end < now) else {
            return Ok(());
        };

        let message = format!("the change window ended at {}, and it is {}; no plan was saved", time(end), time(now));
        Err(Error::refused(message).hint("check the date and the time zone of --not-after and --window-end"))
    }

    /// The saved plan and its approvers, for the journal.
    pub(in crate::ops) fn approval(&self) -> Option<Approval> {
        let (by, too_few) = self.by.clone();
        let reason = self.env.without_approval.clone().filter(|_| too_few);
        Some(Approval::Plan { plan: self.saved.as_ref()?.digest.clone(), by, ticket: self.change().ticket, reason })
    }

    /// What else the journal has to show.
    pub(in crate::ops) fn notes(&self) -> Vec<String> {
        let change = self.change();
        let ticket = change.ticket.filter(|_| self.saved.is_none()).map(|ticket| format!("ticket {ticket:?}"));
        let continues = (self.progress() != Progress::New).then(|| match change.not_after {
            Some(end) if self.env.now() > end => {
                format!("continues the saved plan, whose window ended at {}", time(end))
            }
            _ => "continues the saved plan".into(),
        });
        let window = change.window_end.map(|end| format!("the window ends at {}", time(end)));
        let valid = change.valid_until.map(|end| format!("the plan is valid until {}", time(end)));
        ticket.into_iter().chain(continues).chain(window).chain(valid).chain(self.replaced_signers.clone()).collect()
    }

    /// Records that the change of the saved plan has begun, or with `closing` that it is [`Progress::Closing`].
    pub(in crate::ops) async fn begin(&self, hosts: &Hosts, closing: bool) -> Result<()> {
        let progress = self.progress().max(if closing { Progress::Closing } else { Progress::Begun });
        let begin = |record: &mut Record| {
            self.saved.iter().for_each(|saved| record.advance(&saved.digest, &self.command, progress));
            record.abandon_opposite(&self.command);
        };
        self.write(hosts, begin).await
    }

    /// Records that the command is complete. `ran` is false when it found nothing to do.
    pub(in crate::ops) async fn complete(&self, hosts: &Hosts, ran: bool) -> Result<()> {
        let used = self.saved.as_ref().filter(|_| ran || self.progress() != Progress::New);
        let close = |record: &mut Record| {
            used.iter().for_each(|saved| record.advance(&saved.digest, &self.command, Progress::Used));
            record.close(&self.command);
        };
        self.write(hosts, close).await.context(|| "the change is complete, but its plan is not recorded as used".into())
    }

    /// Changes the records. One of the hosts that decide must store it.
    async fn write(&self, hosts: &Hosts, change: impl Fn(&mut Record)) -> Result<()> {
        let (mut here, mut on_hosts) = (self.here.clone(), self.on_hosts.clone());
        change(&mut here);
        change(&mut on_hosts);
        let text =
            |record: &Record| serde_json::to_vec(record).context(|| "failed to write the record of plans".into());
        if on_hosts != self.on_hosts {
            let file = &FileSpec { path: PLANS_FILE.into(), content: text(&on_hosts)?, mode: 0o600 };
            let writing = hosts.iter().map(|(name, host)| async move { (name, host.write_file(file).await) });
            let all = futures::stream::iter(writing).buffered(self.env.probing.concurrency.max(1));
            let all: Vec<(&String, Result<()>)> = all.collect().await;
            let stored = all.into_iter().filter(|(name, _)| self.keepers.contains(name)).map(|(_, result)| result);
            stored.reduce(Result::or).unwrap_or(Ok(())).map_err(|e| e.hint("run the same command again"))?;
        }
        if here != self.here {
            private_dir(&self.env.state_dir()?)?;
            write_private(&self.path_here()?, &text(&here)?)?;
        }
        Ok(())
    }

    /// A dry run needs no permission, unless it tests a saved plan. Neither does a preparation with a bundle that the
    /// cluster trusts already.
    fn is_needed(&self) -> bool {
        let is_harmless = self.request.prepare && self.replaced_signers.is_none();
        self.request.changes() && !is_harmless || self.saved.is_some()
    }

    /// The operator can shorten the approved window, and names the end of each later one.
    fn change(&self) -> Change {
        let Some(plan) = self.saved() else { return self.request.change.clone() };
        let (approved, given) = (plan.change.clone().unwrap_or_default(), self.request.change.window_end);

        let window_end = match self.progress() {
            Progress::New => approved.window_end.into_iter().chain(given).min(),
            _ => given.or(approved.window_end),
        };
        Change { window_end, ..approved }
    }

    fn path_here(&self) -> Result<PathBuf> {
        Ok(self.env.state_dir()?.join(format!("{}.plans", path_part(&self.inv.cluster.name)?)))
    }

    fn read_here(&self) -> Result<Record> {
        let path = self.path_here()?;
        match crate::core::text::read(&path).map(|text| serde_json::from_str(&text)) {
            Ok(Ok(record)) => Ok(record),
            Err(_) if !path.exists() => Ok(Record::default()),
            _ if self.saved.is_none() => Ok(Record::default()),
            _ => Err(damaged(&path.display().to_string()).hint("remove the file: the hosts have the same record")),
        }
    }

    fn refuse_used(&self) -> Result<()> {
        if self.progress() != Progress::Used {
            return Ok(());
        }
        let message =
            "the plan is used up: its change is complete, or a later command has replaced it; nothing was changed";
        Err(Error::refused(message).hint(NEW_PLAN))
    }

    /// Refuses a change without the approvals that `trust` requires. A reason of the operator replaces them.
    fn require(&mut self, trust: &Trust, source: &str) -> Result<()> {
        let required = usize::try_from(trust.approvals).unwrap_or(usize::MAX);
        let by = self.saved.as_ref().map_or(Ok(Vec::new()), |saved| saved.approvers(trust, self.env.now()))?;
        let new: Vec<String> = by.iter().filter(|name| !self.by.0.contains(name)).cloned().collect();
        self.by.0.extend(new);
        self.by.1 |= by.len() < required;
        if by.len() >= required || self.env.without_approval.is_some() {
            return Ok(());
        }
        let cluster = &self.inv.cluster.name;
        let Some(path) = self.saved.as_ref().map(|saved| saved.path.display()) else {
            return Err(Error::refused(format!("{source} requires {required} approvals for changes of cluster {cluster}; nothing was changed"))
                .hint("run the same command with --save-plan FILE, let the approvers run `provision plan approve FILE --key KEY`, then run it with --plan FILE")
                .hint("for an emergency, pass --without-approval REASON: the journal records the reason"));
        };
        // A host may have chosen the names.
        let others = trust.approvers.iter().filter(|a| !by.contains(&a.name));
        let others = listed_up_to(LISTED, others.map(|a| a.name.chars().take(64).collect::<String>()));
        let count = by.len();
        Err(Error::refused(format!(
            "the plan {path} has {count} of {required} approvals that {source} requires; nothing was changed"
        ))
        .hint(format!(
            "these approvers have not signed it: {others}; each runs `provision plan approve {} --key KEY`",
            shell_quote(&path.to_string())
        )))
    }
}

fn damaged(path: &str) -> Error {
    Error::refused(format!("{path} is damaged, so the approval cannot be checked; nothing was changed"))
}

fn refuse_stale(changed: &[String]) -> Result<()> {
    if changed.is_empty() {
        return Ok(());
    }
    let changed = changed.join(", ");
    Err(Error::refused(format!("the plan is stale: {changed} changed since it was created; nothing was changed"))
        .hint(NEW_PLAN))
}

fn time(at: DateTime<Utc>) -> String {
    at.to_rfc3339_opts(SecondsFormat::Secs, true)
}

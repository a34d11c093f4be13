//! No state that a user can reach is a dead end. Each command runs from each of them, an operator follows the hints of its
//! refusals, and the cluster must become healthy.

use std::sync::Arc;

use provision::bundle::BundleManifest;
use provision::core::error::{Error, Kind, Result};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::without;

use super::pending::{Upgrade, switch_off, unfinished};
use super::{Case, DRAIN, names, write_backup};
use crate::convergence::recovery::status;
use crate::convergence::upgrade;
use crate::support::operator::{Command, Operator, Shown, run};
use crate::support::running_cluster::add_keys;
use crate::support::world::{copy, fresh, need, plan_ids};

const HOSTS: [&str; 7] = ["cp1", "cp2", "cp3", "w1", "w2", "w3", "w4"];
/// How many refusals in a row the operator answers.
const PATIENCE: usize = 4;

/// A copy of the cluster of a case, with an inventory that its operator keeps up to date.
struct Site<'a> {
    case: &'a Case,
    fake: FakeCluster,
    inv: Inventory,
    parts: BundleManifest,
    /// The commands so far, with their errors.
    log: String,
}

impl<'a> Site<'a> {
    fn of(case: &'a Case) -> Self {
        let Command::Apply(parts) = case.command.clone() else { unreachable!() };
        let fake = copy(&case.fake);
        // These are the images of the upgrade, which a renewal before it does not need.
        fake.world().needed_images.clear();

        Self { case, fake, inv: case.inv.clone(), parts, log: String::new() }
    }

    fn is_dead(&self, name: &str) -> bool {
        self.fake.world().machines.get(name).is_some_and(|machine| machine.dead)
    }

    /// The command of a hint. `NAME` is the host of the error.
    fn command(&self, words: &str, host: &str) -> Option<Command> {
        let node = |name: &str| HOSTS.into_iter().find(|known| *known == if name == "NAME" { host } else { name });

        Some(match words.split(' ').collect::<Vec<_>>()[..] {
            ["apply"] => Command::Apply(self.parts.clone()),
            ["cluster", "start"] => Command::Start,
            ["node", "uncordon", name] => Command::Uncordon(node(name)?),
            ["node", "remove", name] => Command::Leave(names(&[node(name)?]), None, self.parts.clone()),
            ["reset", "--host", name] => Command::Reset(Some(names(&[node(name)?]))),
            _ => return None,
        })
    }

    /// What the hints of an error say, in their order. An operator removes or resets only a host that is broken.
    fn hinted(&self, error: &Error) -> Vec<(String, Command)> {
        let report = error.report();
        let host = error.host().or(HOSTS.into_iter().find(|name| self.is_dead(name))).unwrap_or_default();
        let quoted = report.split('`').skip(1).step_by(2).filter_map(|quoted| quoted.strip_prefix("provision "));

        let all = quoted.filter_map(|words| Some((words.to_owned(), self.command(words, host)?)));
        all.filter(|(_, command)| match command {
            Command::Leave(nodes, ..) | Command::Reset(Some(nodes)) => self.is_dead(&nodes[0]),
            _ => true,
        })
        .collect()
    }

    async fn once(&mut self, words: &str, command: &Command) -> Result<()> {
        let result = self.case.run_on(&Operator::default(), &self.fake, &self.inv, command).await;
        self.log += &format!("$ {words}\n{}\n", result.as_ref().err().map(Error::report).unwrap_or_default());

        if let (Ok(()), Command::Leave(nodes, ..)) = (&result, command) {
            self.forget(nodes);
        }
        result
    }

    fn forget(&mut self, nodes: &[String]) {
        self.inv = without(&self.inv, nodes).unwrap();
        self.fake.world().machines.retain(|name, _| !nodes.contains(name));
    }

    /// Runs a command, and again after the first hint that succeeds.
    async fn complete(&mut self, words: &str, command: &Command, patience: usize) -> bool {
        for left in (0..patience).rev() {
            let Err(error) = self.once(words, command).await else { return true };

            let mut is_followed = false;
            for (hint, command) in self.hinted(&error).into_iter().filter(|(hint, _)| hint != words) {
                is_followed = is_followed || Box::pin(self.complete(&hint, &command, left)).await;
            }
            if !is_followed {
                break;
            }
        }
        false
    }

    async fn must(&mut self, words: &str, command: &Command) {
        assert!(self.complete(words, command, PATIENCE).await, "`{words}` is a dead end:\n{}", self.log);
    }

    /// Removes or replaces the dead w3, also when a hint asks for another inventory.
    async fn must_leave(&mut self, successor: Option<&str>) {
        let leave = |successor: Option<&str>, parts| Command::Leave(names(&["w3"]), successor.map(Into::into), parts);
        if self.complete("node remove w3, or replace it", &leave(successor, self.parts.clone()), PATIENCE).await {
            return;
        }

        if ["with an inventory without w9", "in one `provision node remove`"].iter().any(|hint| self.log.contains(hint))
        {
            let dead: Vec<&str> = HOSTS.into_iter().filter(|name| self.is_dead(name)).collect();
            let spare = successor.and_then(|_| self.inv.hosts.pop());
            self.must("node remove of the dead", &Command::Leave(names(&dead), None, self.parts.clone())).await;
            self.inv.hosts.extend(spare);
        } else {
            assert!(self.log.contains("the version that the cluster runs"), "{}", self.log);
            let next = std::mem::replace(&mut self.inv.cluster.version, "1.36.2".into());
            self.must("the same with the old files", &leave(successor, upgrade::older(&self.inv))).await;
            self.inv.cluster.version = next;
        }
    }

    async fn assert_becomes_healthy(mut self) {
        // A first control plane that has joined again gets the files of the manifests in the second run.
        for _ in 0..2 {
            self.must("apply", &Command::Apply(self.parts.clone())).await;
        }
        for node in HOSTS {
            if self.fake.world().nodes.get(node).is_some_and(|node| node.unschedulable) {
                self.must(&format!("node uncordon {node}"), &Command::Uncordon(node)).await;
            }
        }

        assert_eq!(plan_ids(&self.fake, &self.inv, &self.parts).await.unwrap(), [""; 0], "{}", self.log);
        let status = status(&self.fake, &self.inv).await;
        assert!(status.healthy, "{}{}", self.log, provision::status::text(&status, false));
        let mut world = self.fake.world();
        world.violations.retain(|text| text != "a kubelet of v1.36.3 beside an API server of v1.36.2");
        assert_eq!(world.violations, [""; 0], "{}", self.log);
    }

    /// Adds a machine without Kubernetes, which has the role of a worker, to the inventory.
    fn add_spare(&mut self) {
        let mut host = self.inv.hosts.last().unwrap().clone();
        (host.name, host.address) = ("w9".into(), "192.168.10.29".parse().unwrap());
        self.inv.hosts.push(host);

        let machine = fresh(&self.inv, &self.parts).world().machines["w9"].clone();
        self.fake.world().machines.insert("w9".into(), machine);
    }
}

async fn assert_no_dead_end(case: Case) {
    add_keys(&case.fake);
    let parts = Site::of(&case).parts;

    for (words, mut command) in case.every_command().await {
        if let Command::Apply(own) | Command::Leave(.., own) | Command::Restore(.., own) | Command::Recover(_, own) =
            &mut command
        {
            own.clone_from(&parts);
        }
        let mut site = Site::of(&case);
        site.complete(words, &command, PATIENCE).await;
        site.assert_becomes_healthy().await;
    }

    for (words, command) in [("certs renew", Command::Renew), ("node reboot w3", Command::Reboot("w3"))] {
        let mut site = Site::of(&case);
        site.must(words, &command).await;
        site.assert_becomes_healthy().await;
    }

    for successor in [None, Some("w9")] {
        let mut site = Site::of(&case);
        switch_off(&site.fake, "w3");
        if successor.is_some() {
            site.add_spare();
        }
        site.must_leave(successor).await;
        site.assert_becomes_healthy().await;
    }
}

#[tokio::test(start_paused = true)]
async fn held_upgrade() {
    assert_no_dead_end(unfinished(Upgrade::HeldAfterCanary).await).await;
}

#[tokio::test(start_paused = true)]
async fn half_upgraded_control_planes() {
    assert_no_dead_end(unfinished(Upgrade::AfterFirstControlPlane).await).await;
}

#[tokio::test(start_paused = true)]
async fn prepared_upgrade() {
    let case = Case::new("upgrade").await;
    case.with(&Operator::default(), Request { prepare: true, ..Request::default() }).await.unwrap();

    assert_no_dead_end(case).await;
}

#[tokio::test(start_paused = true)]
async fn worker_out_for_a_repair_before_an_upgrade() {
    let case = Case::new("upgrade").await;
    run(&case.fake, &upgrade::at("1.36.2"), &DRAIN).await.unwrap();

    assert_no_dead_end(case).await;
}

#[tokio::test(start_paused = true)]
async fn control_plane_out_for_a_repair_before_an_upgrade() {
    let case = Case::new("upgrade").await;
    run(&case.fake, &upgrade::at("1.36.2"), &Command::Drain("cp3", "a fan is broken")).await.unwrap();

    assert_no_dead_end(case).await;
}

#[tokio::test(start_paused = true)]
async fn control_plane_lost_in_an_upgrade() {
    let case = unfinished(Upgrade::AfterFirstControlPlane).await;
    switch_off(&case.fake, "cp3");

    assert_no_dead_end(case).await;
}

#[tokio::test(start_paused = true)]
async fn half_rolled_back_workers() {
    let mut case = Case::new("upgrade").await;
    run(&case.fake, &case.inv, &case.command).await.unwrap();
    case.inv = upgrade::at("1.36.2");
    let (parts, backup) = (upgrade::older(&case.inv), case.dir.path().join("backup.tar"));
    write_backup(&backup, &case.inv).await;
    need(&case.fake, &case.inv, &parts);
    case.fake.world().may_go.extend(names(&HOSTS[..3]));

    let shown = Arc::new(Shown::interrupting_at("after upgrade-worker/w1/uncordon"));
    let operator = Operator { shown, ..Operator::default() };
    let error = operator.run(&case.fake, &case.inv, &Command::Restore(backup, true, parts.clone())).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Interrupted, "{}", error.report());

    case.fake.world().may_go.clear();
    case.command = Command::Apply(parts);
    assert_no_dead_end(case).await;
}

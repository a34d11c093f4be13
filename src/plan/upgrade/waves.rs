//! The order in which workers are upgraded, and how many at a time.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

use crate::core::refusal::{Refusal, listed};
use crate::inventory::{Share, Upgrade, WaveScope};

/// Whether a worker is available to its pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Presence {
    /// The worker is available.
    #[default]
    Serves,
    /// An upgrade that was interrupted has made the worker unavailable.
    Begun,
    /// The worker is unavailable for another reason.
    Away,
    /// The operation skips the worker, which is available or not.
    Skipped { serves: bool },
}

/// The place of a worker. Workers without a zone or a rack count as being in the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Location<'a> {
    pub zone: Option<&'a str>,
    pub rack: Option<&'a str>,
}

impl Location<'_> {
    fn within(self, scope: WaveScope) -> Self {
        match scope {
            WaveScope::Rack => self,
            WaveScope::Zone => Self { rack: None, ..self },
            WaveScope::Pool => Self::default(),
        }
    }
}

/// A worker, with what its place in the order depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Worker<'a> {
    /// The name of the node.
    pub name: &'a str,
    /// The pool of the worker. Workers without a pool form a pool of their own.
    pub pool: Option<&'a str>,
    pub location: Location<'a>,
    /// Whether the worker is available now.
    pub presence: Presence,
    /// The `max_unavailable` of its pool.
    pub limit: Option<Share>,
}

/// Workers of one pool that are upgraded at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wave {
    /// The pool of the workers.
    pub pool: Option<String>,
    /// Whether these workers are upgraded first, so that a problem affects only a few nodes.
    pub canary: bool,
    /// The names of the workers, in the order of the inventory.
    pub nodes: Vec<String>,
}

/// The waves of `workers`. The list must contain *all* workers that are in the cluster, also those that are already
/// upgraded, because `max_unavailable` is a share of the whole pool: an interrupted run must continue with the same
/// limit. The caller removes the upgraded ones afterwards. Workers that have not joined yet do not count.
///
/// Workers that an interrupted upgrade made unavailable come first, because the pool lacks them already. They stay
/// together, also if they are more than the canaries: the drain of one may wait for a pod that can only run on another.
/// Workers that are unavailable for another reason reduce the limit.
///
/// The pools come in the order of their first workers in the inventory. Each pool starts with its own canaries, because
/// pools differ in hardware and load, and a change that works in one may fail in another. No wave, also no wave of
/// canaries, is larger than the limit of its pool, or spans more than `upgrade.wave_within`.
#[must_use]
pub fn waves(workers: &[Worker<'_>], policy: &Upgrade) -> Vec<Wave> {
    let canaries = usize::try_from(policy.canary).unwrap_or(usize::MAX);
    let mut all = Vec::new();
    for (pool, members) in grouped(workers, |worker| worker.pool) {
        let away = members.iter().filter(|w| w.presence == Presence::Away).count();
        let most = budget(&members, policy).saturating_sub(away).max(1);
        let members = members.into_iter().filter(|w| !matches!(w.presence, Presence::Skipped { .. }));
        let (begun, others): (Vec<_>, Vec<_>) = members.partition(|w| w.presence == Presence::Begun);
        let canaries = if canaries == 0 { 0 } else { canaries.max(begun.len()) };

        let location = begun.first().map(|first| first.location).unwrap_or_default();
        let ordered: Vec<Worker<'_>> = begun.into_iter().map(|w| Worker { location, ..w }).chain(others).collect();
        let (first, rest) = ordered.split_at(canaries.min(ordered.len()));

        let scope = policy.wave_within.unwrap_or_default();
        for (canary, workers) in [(true, first), (false, rest)] {
            for (_, neighbours) in grouped(workers, |worker| worker.location.within(scope)) {
                all.extend(neighbours.chunks(most).map(|wave| Wave {
                    pool: pool.map(str::to_owned),
                    canary,
                    nodes: wave.iter().map(|worker| worker.name.to_owned()).collect(),
                }));
            }
        }
    }
    all
}

/// The refusals for pools in which so many workers are unavailable that none of those in `behind` may be upgraded.
#[must_use]
pub fn over_budget(workers: &[Worker<'_>], policy: &Upgrade, behind: &BTreeSet<String>) -> Vec<Refusal> {
    let mut found = Vec::new();
    for (pool, members) in grouped(workers, |worker| worker.pool) {
        let most = budget(&members, policy);
        let away: Vec<&str> = members.iter().filter(|w| w.presence == Presence::Away).map(|w| w.name).collect();
        let taken = members.iter().any(|w| w.presence == Presence::Serves && behind.contains(w.name));
        if away.len() >= most && taken {
            let pool = pool.map_or_else(|| "workers without a pool".to_owned(), |p| format!("pool {p}"));
            found.push(Refusal::new(
                format!(
                    "{pool}: {} of {} nodes are cordoned or not Ready ({}), and upgrade.max_unavailable allows {most}",
                    away.len(),
                    members.len(),
                    listed(away.iter().copied())
                ),
                "repair or uncordon these nodes, set `maintenance` for them, or increase upgrade.max_unavailable",
            ));
        }
    }
    found
}

/// How many workers of a pool may be unavailable besides the skipped ones. These reduce the limit, but not below one.
fn budget(members: &[Worker<'_>], policy: &Upgrade) -> usize {
    let limit = members.first().and_then(|w| w.limit).unwrap_or(policy.max_unavailable);
    let down = members.iter().filter(|w| w.presence == Presence::Skipped { serves: false }).count();
    limit.of(members.len()).saturating_sub(down).max(1)
}

/// The workers by a key. The groups come in the order of their first workers.
fn grouped<'a, K: Copy + Eq + Hash>(
    workers: &[Worker<'a>],
    key: impl Fn(&Worker<'a>) -> K,
) -> Vec<(K, Vec<Worker<'a>>)> {
    let mut groups: Vec<(K, Vec<Worker<'_>>)> = Vec::new();
    let mut places: HashMap<K, usize> = HashMap::new();
    for worker in workers {
        let place = *places.entry(key(worker)).or_insert(groups.len());
        match groups.get_mut(place) {
            Some((_, members)) => members.push(*worker),
            None => groups.push((key(worker), vec![*worker])),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    fn policy(canary: u32, max_unavailable: Share) -> Upgrade {
        Upgrade { canary, max_unavailable, ..Upgrade::default() }
    }

    fn shown(waves: &[Wave]) -> Vec<String> {
        let line = |w: &Wave| {
            let pool = w.pool.as_deref().unwrap_or("-");
            format!("{pool}{}: {}", if w.canary { "*" } else { "" }, w.nodes.join(" "))
        };
        waves.iter().map(line).collect()
    }

    #[test]
    fn upgrade_waves_of_each_pool_start_with_its_canary() {
        let pool = |pool: Option<&'static str>, names: &[&'static str]| -> Vec<Worker<'static>> {
            names.iter().map(|name| Worker { name, pool, ..Worker::default() }).collect()
        };
        let mut workers = pool(Some("web"), &["w1", "w2", "w3"]);
        workers.extend(pool(None, &["x1"]));
        workers.extend(pool(Some("db"), &["d1", "d2"]));
        workers.extend(pool(Some("web"), &["w4", "w5"]));
        assert_eq!(
            shown(&waves(&workers, &policy(1, Share::Percent(40)))),
            ["web*: w1", "web: w2 w3", "web: w4 w5", "-*: x1", "db*: d1", "db: d2"]
        );
        assert_eq!(
            shown(&waves(&workers, &policy(0, Share::Count(3)))),
            ["web: w1 w2 w3", "web: w4 w5", "-: x1", "db: d1 d2"]
        );
        assert_eq!(
            shown(&waves(&workers, &policy(3, Share::Count(2)))),
            ["web*: w1 w2", "web*: w3", "web: w4 w5", "-*: x1", "db*: d1 d2"]
        );
        assert_eq!(waves(&[], &Upgrade::default()), []);
    }

    #[test]
    fn wave_spans_no_two_zones_or_racks_unless_the_inventory_allows_it() {
        let worker = |name: &'static str| {
            let location = Location { zone: Some(&name[..1]), rack: Some(&name[1..2]) };
            Worker { name, location, ..Worker::default() }
        };
        let mut workers = ["a1x", "b1x", "a2x", "b1y", "a1y", "a2y", "a1z"].map(worker);
        let within = |workers: &[Worker<'_>], wave_within| {
            shown(&waves(workers, &Upgrade { wave_within, ..policy(1, Share::Count(3)) }))
        };

        assert_eq!(within(&workers, None), ["-*: a1x", "-: b1x b1y", "-: a2x a2y", "-: a1y a1z"]);
        assert_eq!(within(&workers, Some(WaveScope::Zone)), ["-*: a1x", "-: b1x b1y", "-: a2x a1y a2y", "-: a1z"]);
        assert_eq!(within(&workers, Some(WaveScope::Pool)), ["-*: a1x", "-: b1x a2x b1y", "-: a1y a2y a1z"]);

        // A release has left a wave across two zones.
        (workers[1].presence, workers[2].presence) = (Presence::Begun, Presence::Begun);
        assert_eq!(within(&workers, None)[0], "-*: b1x a2x");
    }

    #[test]
    fn workers_of_an_interrupted_wave_are_not_split_by_the_canary() {
        let worker = |name, presence| Worker { name, presence, ..Worker::default() };
        let workers = [worker("w1", Presence::Serves), worker("w2", Presence::Begun), worker("w3", Presence::Begun)];
        assert_eq!(shown(&waves(&workers, &policy(1, Share::Count(3)))), ["-*: w2 w3", "-: w1"]);
    }

    #[test]
    fn unavailable_workers_count_towards_limit_and_started_ones_come_first() {
        let worker = |name, presence| Worker { name, presence, ..Worker::default() };
        let mut workers: Vec<Worker<'_>> = ["w1", "w2", "w3", "w4", "w5"].map(|n| worker(n, Presence::Serves)).into();
        let two = policy(1, Share::Count(2));
        workers[3].presence = Presence::Begun;
        assert_eq!(shown(&waves(&workers, &two)), ["-*: w4", "-: w1 w2", "-: w3 w5"]);
        workers[3].presence = Presence::Away;
        assert_eq!(shown(&waves(&workers, &two)), ["-*: w1", "-: w2", "-: w3", "-: w4", "-: w5"]);
        let all: BTreeSet<String> = workers.iter().map(|w| w.name.to_owned()).collect();
        assert_eq!(over_budget(&workers, &two, &all), []);
        let said = over_budget(&workers, &policy(1, Share::Percent(20)), &all);
        assert!(said[0].reason.contains("1 of 5 nodes are cordoned or not Ready (w4)") && said.len() == 1, "{said:?}");
        assert_eq!(over_budget(&workers, &policy(1, Share::Percent(20)), &["w4".to_owned()].into()), []);
        workers[3].presence = Presence::Skipped { serves: false };
        assert_eq!(over_budget(&workers, &policy(1, Share::Count(1)), &all), []);
        assert_eq!(shown(&waves(&workers, &policy(0, Share::Count(3)))), ["-: w1 w2", "-: w3 w5"]);
        workers[3].presence = Presence::Skipped { serves: true };
        workers[0].limit = Some(Share::Count(3));
        assert_eq!(shown(&waves(&workers, &policy(0, Share::Count(1)))), ["-: w1 w2 w3", "-: w5"]);
    }

    fn any_share() -> impl Strategy<Value = Share> {
        prop_oneof![(1u32..60).prop_map(Share::Count), (1u8..=100).prop_map(Share::Percent)]
    }

    proptest! {
        #[test]
        fn upgrade_waves_respect_canary_and_max_unavailable(
            pools in proptest::collection::vec(0usize..5, 0..120), canary in 0u32..6, share in any_share()
        ) {
            let named: Vec<(String, Option<String>)> = pools.iter().enumerate()
                .map(|(n, p)| (format!("n{n}"), (*p > 0).then(|| format!("p{p}")))).collect();
            let workers: Vec<Worker<'_>> =
                named.iter().map(|(name, pool)| Worker { name, pool: pool.as_deref(), ..Worker::default() })
                .collect();
            let policy = policy(canary, share);
            let all = waves(&workers, &policy);

            // Every worker is in exactly one wave, in its own pool and in the order of the inventory.
            let mut size: BTreeMap<Option<&str>, usize> = BTreeMap::new();
            for worker in &workers {
                *size.entry(worker.pool).or_default() += 1;
            }
            for pool in size.keys() {
                let want: Vec<&str> = workers.iter().filter(|w| w.pool == *pool).map(|w| w.name).collect();
                let got: Vec<&str> = all.iter().filter(|w| w.pool.as_deref() == *pool)
                    .flat_map(|w| w.nodes.iter().map(String::as_str)).collect();
                prop_assert_eq!(got, want);
            }
            prop_assert_eq!(all.iter().map(|w| w.nodes.len()).sum::<usize>(), workers.len());

            let mut ended: BTreeSet<Option<&str>> = BTreeSet::new();
            let mut current: Option<Option<&str>> = None;
            let mut canaries: BTreeMap<Option<&str>, usize> = BTreeMap::new();
            let mut plain: BTreeSet<Option<&str>> = BTreeSet::new();
            for wave in &all {
                let pool = wave.pool.as_deref();
                let total = size.get(&pool).copied().unwrap_or(0);
                // The limit, calculated from the documentation of the policy and not like the tested code.
                let most = match share {
                    Share::Count(n) => n as usize,
                    Share::Percent(p) => (total as f64 * f64::from(p) / 100.0 + 1e-9).floor() as usize,
                }.max(1);
                prop_assert!(!wave.nodes.is_empty() && wave.nodes.len() <= most);
                // The pool never has fewer available workers than the policy guarantees.
                prop_assert!(total - wave.nodes.len() >= total.saturating_sub(most));
                // The waves of one pool all come before those of the next one.
                if current != Some(pool) {
                    if let Some(before) = current {
                        ended.insert(before);
                    }
                    prop_assert!(!ended.contains(&pool));
                    current = Some(pool);
                }
                if wave.canary {
                    prop_assert!(!plain.contains(&pool), "a canary after others");
                    *canaries.entry(pool).or_default() += wave.nodes.len();
                } else {
                    plain.insert(pool);
                }
            }
            for (pool, total) in &size {
                let got = canaries.get(pool).copied().unwrap_or(0);
                prop_assert_eq!(got, (canary as usize).min(*total));
            }
            prop_assert_eq!(waves(&workers, &policy), all);
        }
    }
}

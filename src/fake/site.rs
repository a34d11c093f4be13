//! The site's files and hooks, and reboots.

use super::effect::{broken, done, named, wrong_arguments};
use super::machine::FakeFile;
use super::world::World;
use crate::host::{Output, Script};

fn is_mark(path: &str, record: &str) -> bool {
    matches!(path.strip_prefix(record), Some(",restarts" | ",quiet"))
}

impl World {
    /// A command of the site fails when it is `false`.
    pub(super) fn site_script(&mut self, name: &str, script: Script, args: &[&str], now: u64) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        let placed = named(args, ["path", "record", "unit", "run", "from", "digest", "owner", "mode"]);
        if script == Script::Hook && args.first() == Some(&"false") || args.contains(&"run=false") {
            return broken(1, "it failed");
        }

        match (script, placed, named(args, ["path", "record"])) {
            (Script::Hook, ..) => {}
            (Script::PlaceFile, Some([path, record, unit, run, from, hex, owner, mode]), _) => {
                let blob = hex.parse().ok().filter(|digest| m.blobs.contains_key(digest));
                let blob = blob.map(|digest| FakeFile { content: Vec::new(), digest, mode: 0, mtime: now, ends: None });
                let Some((new, mode)) = m.files.remove(from).or(blob).zip(u32::from_str_radix(mode, 8).ok()) else {
                    return broken(65, "blob is damaged or missing");
                };
                let before = m.files.insert(path.to_owned(), FakeFile { mode, mtime: now, ..new });
                let before = before.filter(|_| !m.has(record));
                m.files.extend(before.map(|file| (format!("{record},before"), file)));
                m.write(record, format!("0:0\n{owner}\n{unit}\n{run}\n").as_bytes(), 0o600, now);
                m.files.retain(|at, _| !is_mark(at, record));
                let mark = if unit.is_empty() && run.is_empty() { "quiet" } else { "restarts" };
                m.write(&format!("{record},{mark}"), b"", 0o600, now);
                m.reloaded = now;
            }
            (Script::RemovePlacedFile, _, Some([path, record])) => {
                let before = m.files.remove(&format!("{record},before"));
                m.files.retain(|at, _| at != path && at != record && !is_mark(at, record));
                m.files.extend(before.map(|file| (path.to_owned(), file)));
            }
            _ => return wrong_arguments(script, args),
        }
        done("")
    }

    /// Reboots a machine, whose node must be cordoned.
    pub(super) fn reboot(&mut self, name: &str, now: u64) -> Output {
        if !self.nodes.get(name).is_some_and(|node| node.unschedulable) {
            self.violations.push(format!("{name} rebooted before it was cordoned"));
        }
        self.log.push(format!("{name}: reboot"));
        self.machines.get_mut(name).into_iter().for_each(|machine| machine.reboot(now));
        self.dead.extend(self.stay_off.get(name).cloned());
        done("")
    }
}

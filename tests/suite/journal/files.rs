//! What is recorded about the files that an operation sends.

use std::sync::Arc;

use provision::action::execute::Context;
use provision::action::{Action, WriteFile};
use provision::core::{Blob, Digest, Event, PhaseId};
use provision::fake::Fault;
use provision::plan::{Plan, Step};

use crate::support::operator::Events;
use crate::support::world::{bundle, connect, fresh, inventory, run};

#[tokio::test(start_paused = true)]
async fn file_is_recorded_with_its_digest_whichever_reply_is_lost() {
    let (inv, paths) = (inventory(), ["/etc/first", "/etc/second"]);
    for call in 0..4 {
        let fake = fresh(&inv, &bundle(&inv));
        let (hosts, events) = (connect(&fake, &inv).await.unwrap(), Arc::new(Events::default()));
        let before = fake.world().calls;
        fake.world().faults.insert(before + call, Fault::DropAfterEffect);
        let steps = paths.map(|path| {
            let file = WriteFile { path: path.into(), content: path.into(), mode: 0o644 };
            Step::new(PhaseId::Prepare, "w1", path, Action::WriteFile(file), "a test")
        });
        let blob = Box::new(|_: &_| Ok(Blob { pieces: Vec::new() }));
        let context = Context::new(hosts, blob, Arc::new(inv.clone()), events.clone());
        run(context, &Plan::of(&inv.cluster.name, steps.into())).await.unwrap();
        assert_eq!(fake.world().fired.len(), 1);
        let events = events.0.lock().unwrap();
        for own in paths {
            let wanted = Digest::of(own.as_bytes());
            let is_record = |event: &Event| match event {
                Event::FileWritten { path, digest, .. } => path == own && digest.as_ref() == Some(&wanted),
                Event::Command { line, .. } => *line == format!("write {own}, mode 0644: {wanted}"),
                _ => false,
            };
            assert!(events.iter().any(is_record), "{own}, call {call}: {events:?}");
        }
    }
}

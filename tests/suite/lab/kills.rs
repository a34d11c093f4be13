//! `apply` is killed at places that the hash of the commit selects.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use provision::core::Digest;
use serde_json::Value;

use super::harness::Lab;

/// A number below `limit` that depends only on `PROVISION_TEST_SEED` and on `what`.
pub fn drawn(what: &str, limit: u64) -> u64 {
    let seed = std::env::var("PROVISION_TEST_SEED").unwrap_or_default();
    u64::from_str_radix(&Digest::of(format!("{seed} {what}").as_bytes()).hex()[..15], 16).unwrap() % limit
}

/// Whether a control plane of a new cluster joins while other hosts are still in this phase. A later kill would leave a
/// test nothing to do in the joins.
fn is_overtaken(phase: &str, step: &Value) -> bool {
    ["distribute", "runtime", "images"].contains(&phase) && step == "join-control-plane/cp2/kubeadm"
}

/// Kills `apply` with SIGKILL in a drawn step of this phase, up to `within_ms` after the start of the step, and at the
/// latest when the phase ends. `both` are the arguments for inventory and bundle.
pub fn in_phase(lab: &Lab, both: &[&str], phase: &str, within_ms: u64) {
    let args = [&["apply", "-y", "--format", "json"], both].concat();
    let mut child = lab.command(&args).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let (sender, lines) = std::sync::mpsc::channel();
    let output = BufReader::new(child.stderr.take().unwrap());
    std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let event = |line: &str| serde_json::from_str::<Value>(line).unwrap_or_default();
    let (mut before, mut left) = (Vec::new(), 0);
    let step = loop {
        let Ok(line) = lines.recv() else {
            panic!("apply ended before its kill in {phase}:\n{}", before[before.len().saturating_sub(20)..].join("\n"))
        };
        let event = event(&line);
        let step = event["step"].as_str().filter(|step| step.starts_with(&format!("{phase}/")));
        if event["event"] == "phase-started" && event["phase"] == phase {
            left = drawn(phase, event["steps"].as_u64().unwrap());
        } else if let Some(step) = step.filter(|_| event["event"] == "step-started") {
            let Some(fewer) = left.checked_sub(1) else { break step.to_owned() };
            left = fewer;
        } else if event["event"] == "step-started" && is_overtaken(phase, &event["step"]) {
            break event["step"].to_string();
        }
        before.push(line);
    };
    let begun = std::time::Instant::now();
    let delay = Duration::from_millis(drawn(&step, within_ms));
    while let Ok(line) = lines.recv_timeout(delay.saturating_sub(begun.elapsed())) {
        if event(&line)["event"] == "phase-ended" && event(&line)["phase"] == phase {
            break;
        }
    }
    child.kill().unwrap();
    child.wait().unwrap();
    println!("   killed {} ms after the start of {step}", begun.elapsed().as_millis());
}

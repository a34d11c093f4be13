//! An operation that lost its lease changes nothing over its open connection.

use provision::host::{Fence, FileSpec, LeaseReply, LeaseRequest, LeaseState};

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn host_refuses_every_change_of_an_operation_that_lost_its_lease() {
    let sshd = Sshd::start();
    let (old, new) = (connect(&node(&sshd)).await.unwrap(), connect(&node(&sshd)).await.unwrap());
    let dir = sshd.file("lease").to_str().unwrap().to_owned();
    let take = |id| {
        LeaseRequest::Take { follows: false, token: 1, id, earlier: "", seconds: 0, description: "{}" }.command(&dir)
    };
    let taken = async |host: &Arc<dyn Host>, id| {
        let command = take(id);
        LeaseReply::read("here", &command, host.run(&command).await.unwrap()).unwrap()
    };
    let first = taken(&old, "a").await;
    assert_eq!(first.state, LeaseState::Granted);
    old.fence(Fence { dir: dir.clone(), token: first.token });
    let path = sshd.file("config").to_str().unwrap().to_owned();
    let file = |text: &str| FileSpec { path: path.clone(), content: text.into(), mode: 0o644 };
    let echo = Command::new(["sh", "-c", "cat; echo \"$1\"", "sh", "it's"]).stdin("from stdin ");
    old.write_file(&file("old")).await.unwrap();
    assert_eq!(old.run(&echo).await.unwrap().text(), "from stdin it's\n");
    assert_eq!(old.run(&Command::new(["sh", "-c", "exit 97"])).await.unwrap().exit, ExitState::Code(97));

    let second = taken(&new, "b").await;
    assert_eq!((second.state, second.token), (LeaseState::Granted, first.token + 1));
    new.fence(Fence { dir, token: second.token });
    new.write_file(&file("new")).await.unwrap();
    let blob = Blob::of_file(&sshd.file("config")).unwrap();
    let sent = old.put_blob(&blob, &Digest::of(b"new"), 3, &|_| {}).await;
    for refused in [old.write_file(&file("old")).await, old.run(&echo).await.map(drop), sent] {
        let error = refused.unwrap_err();
        assert!(error.kind() == Kind::Refused && error.report().contains("provision lock show"), "{}", error.report());
    }
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "new");
    // Probes change nothing.
    assert!(matches!(old.probe(&[Probe::File(path)]).await.unwrap()[..], [Answer::File(_)]));
}

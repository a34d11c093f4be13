//! A real ssh-agent with many keys.

use std::process::{Child, Command as Process, Stdio};

use super::*;

pub struct Agent {
    child: Child,
    pub socket: PathBuf,
}

impl Agent {
    /// An agent with this number of keys, none of which a host accepts.
    pub fn with_strangers(sshd: &Sshd, keys: usize) -> Self {
        let socket = sshd.file("agent");
        let mut agent = Process::new("ssh-agent");
        agent.arg("-D").arg("-a").arg(&socket).stdout(Stdio::null());
        let child = agent.spawn().expect("ssh-agent: install openssh-client");
        let until = Instant::now() + patience(10);
        while !socket.exists() {
            assert!(Instant::now() < until, "the agent does not listen");
            std::thread::sleep(Duration::from_millis(20));
        }
        let agent = Self { child, socket };
        for n in 0..keys {
            let file = sshd.file(&format!("of-agent-{n}"));
            let made = Process::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&file).status();
            assert!(made.unwrap().success());
            agent.add(&file);
        }
        agent
    }

    pub fn add(&self, key: &std::path::Path) {
        let added = Process::new("ssh-add").arg("-q").arg(key).env("SSH_AUTH_SOCK", &self.socket).status();
        assert!(added.unwrap().success());
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn by_agent(sshd: &Sshd, agent: &Agent) -> Result<Arc<dyn Host>, Error> {
    with_key_file(sshd, agent, None).await
}

async fn with_key_file(sshd: &Sshd, agent: &Agent, key_file: Option<PathBuf>) -> Result<Arc<dyn Host>, Error> {
    let mut node = node(sshd);
    node.ssh.key_file = key_file;
    let agent_socket = Some(agent.socket.clone());
    SshConnector::new(SshOptions { known_hosts: "/nonexistent".into(), agent_socket, ..SshOptions::default() })
        .connect(&node)
        .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn refused_keys_of_an_ssh_agent_are_counted_and_key_file_is_suggested() {
    let sshd = Sshd::start();
    let agent = Agent::with_strangers(&sshd, 9);
    let error = by_agent(&sshd, &agent).await.map(drop).expect_err("it connected");
    let text = error.report();
    // sshd's MaxAuthTries is 6.
    assert!(text.contains("after 6 of the 9 keys that the SSH agent offers"), "{text}");
    assert!(text.contains("too many authentication failures") && text.contains("set key_file for the host"), "{text}");
    assert_eq!(error.kind(), Kind::Unreachable);
    // A host that accepts none of a few keys, and a host that accepts the last one.
    let sshd = Sshd::start();
    let agent = Agent::with_strangers(&sshd, 2);
    let text = by_agent(&sshd, &agent).await.map(drop).expect_err("it connected").report();
    assert!(text.contains("tried all 2 keys of the SSH agent") && text.contains("key_file"), "{text}");
    agent.add(&sshd.file("good"));
    assert!(by_agent(&sshd, &agent).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn encrypted_or_public_key_file_is_used_through_the_agent_without_other_keys() {
    let sshd = Sshd::start();
    // The key `good` with a passphrase.
    let locked = sshd.file("locked");
    std::fs::copy(sshd.file("good"), &locked).unwrap();
    let mut lock = Process::new("ssh-keygen");
    assert!(lock.args(["-q", "-p", "-P", "", "-N", "open sesame", "-f"]).arg(&locked).status().unwrap().success());
    // sshd would close the connection before the tenth key of the agent.
    let agent = Agent::with_strangers(&sshd, 9);
    let files = [locked, sshd.file("good.pub")];
    for file in &files {
        let error =
            with_key_file(&sshd, &agent, Some(file.clone())).await.map(drop).expect_err("it connected").report();
        assert!(error.contains("the SSH agent does not have the key") && error.contains("ssh-add"), "{error}");
    }
    agent.add(&sshd.file("good"));
    for file in files {
        let connected = with_key_file(&sshd, &agent, Some(file.clone())).await;
        assert!(connected.is_ok(), "{}: {:?}", file.display(), connected.err().map(|e| e.report()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn server_that_requires_two_keys_gets_both_of_the_agent() {
    let sshd = Sshd::start_with("AuthenticationMethods publickey,publickey\nUsePAM no\n");
    let keys = ["good", "stranger"].map(|name| sshd.file(name));
    let public = keys.each_ref().map(|key| std::fs::read_to_string(key.with_extension("pub")).unwrap());
    std::fs::write(sshd.file("authorized"), public.concat()).unwrap();

    let agent = Agent::with_strangers(&sshd, 0);
    keys.iter().for_each(|key| agent.add(key));
    by_agent(&sshd, &agent).await.unwrap_or_else(|error| panic!("{}", error.report()));
}

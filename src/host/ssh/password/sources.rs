//! Reads each password once: from the environment, a file or the terminal.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use secrecy::zeroize::Zeroizing;
use secrecy::{ExposeSecret as _, SecretString};
use tokio::sync::Mutex;

use super::{Password, Purpose};
use crate::core::error::Result;
use crate::host::ssh::sudo::Root;
use crate::inventory::{LoginPassword, Sudo, SudoMethod, expand_home};

/// The maximum length in bytes of a password that every version of sudo reads as one. A longer one would be read as
/// several passwords.
const MAX_SUDO: usize = 255;

/// The maximum length in bytes of a password that PAM reads: `PAM_MAX_RESP_SIZE` without the terminating NUL.
const MAX_LOGIN: usize = 511;

/// The passwords of a run. The user is prompted once for all hosts.
#[derive(Default)]
pub(in crate::host::ssh) struct Passwords {
    asked: Mutex<HashMap<Purpose, Arc<Password>>>,
    files: Mutex<HashMap<(Purpose, PathBuf), Arc<Password>>>,
    all: std::sync::Mutex<Vec<Arc<Password>>>,
}

impl Passwords {
    /// Returns how commands on a node get root privileges.
    ///
    /// Errors: the source that the inventory names has no password, or one that sudo cannot read.
    pub(in crate::host::ssh) async fn root(&self, node: &str, sudo: &Sudo) -> Result<Root> {
        let purpose = Purpose::Sudo;
        Ok(match sudo.method {
            SudoMethod::None => Root::Login,
            SudoMethod::Passwordless => Root::Passwordless,
            SudoMethod::Env => Root::Password(self.read_env(node, purpose, sudo.env.as_deref().unwrap_or_default())?),
            SudoMethod::File => {
                Root::Password(self.read_file(node, purpose, sudo.file.as_deref().unwrap_or(Path::new(""))).await?)
            }
            SudoMethod::Prompt => Root::Password(self.prompt(node, purpose).await?),
        })
    }

    /// Returns the password of this user's SSH login.
    ///
    /// Errors: the source that the inventory names has no password, or one that cannot be used.
    pub(in crate::host::ssh) async fn login(
        &self,
        node: &str,
        user: &str,
        named: &LoginPassword,
    ) -> Result<Arc<Password>> {
        let purpose = Purpose::Login(user.to_owned());
        match named {
            LoginPassword::Env(name) => self.read_env(node, purpose, name),
            LoginPassword::File(path) => self.read_file(node, purpose, path).await,
            LoginPassword::Prompt => self.prompt(node, purpose).await,
        }
    }

    /// Returns the one [`Password`] with this purpose and text, whatever its source.
    fn share(&self, node: &str, purpose: Purpose, secret: SecretString) -> Result<Arc<Password>> {
        let text = secret.expose_secret();
        let most = if purpose == Purpose::Sudo { MAX_SUDO } else { MAX_LOGIN };
        let wrong = if text.is_empty() {
            Some("it is empty".to_owned())
        } else if text.len() > most {
            Some(format!("it is longer than {most} bytes"))
        } else if text.contains(['\n', '\r', '\0']) {
            Some("it has a line break or a NUL".to_owned())
        } else {
            None
        };
        if let Some(wrong) = wrong {
            let message = format!("{} cannot be used: {wrong}", purpose.named());
            let hint = format!("the password is one line: check what {}", purpose.setting());
            return Err(purpose.error(node, message).hint(hint));
        }
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let same = |p: &&Arc<Password>| p.purpose == purpose && p.secret.expose_secret() == text;
        if let Some(known) = all.iter().find(same) {
            return Ok(Arc::clone(known));
        }
        let new = Arc::new(Password { purpose, secret, trial: Mutex::new(()), results: std::sync::Mutex::default() });
        all.push(Arc::clone(&new));
        Ok(new)
    }

    fn read_env(&self, node: &str, purpose: Purpose, name: &str) -> Result<Arc<Password>> {
        let secret = std::env::var(name).map(SecretString::from).map_err(|_| {
            let message = format!("the environment variable {name:?} with {} is not set", purpose.named());
            purpose.error(node, message).hint("export it before the run")
        })?;
        self.share(node, purpose, secret)
    }

    async fn read_file(&self, node: &str, purpose: Purpose, path: &Path) -> Result<Arc<Password>> {
        let key = (purpose.clone(), expand_home(path));
        let mut files = self.files.lock().await;
        if let Some(password) = files.get(&key) {
            return Ok(Arc::clone(password));
        }
        let text = crate::core::text::read(&key.1).map(Zeroizing::new).map_err(|e| {
            let message = format!("failed to read {} from {}", purpose.named(), key.1.display());
            purpose.error(node, message).source(e)
        })?;
        let password = self.share(node, purpose, SecretString::from(text.trim_end_matches(['\r', '\n'])))?;
        files.insert(key, Arc::clone(&password));
        Ok(password)
    }

    async fn prompt(&self, node: &str, purpose: Purpose) -> Result<Arc<Password>> {
        let mut asked = self.asked.lock().await;
        if let Some(password) = asked.get(&purpose) {
            return Ok(Arc::clone(password));
        }
        let question = match &purpose {
            Purpose::Sudo => "sudo password: ".to_owned(),
            Purpose::Login(user) => format!("SSH password of {user}: "),
        };
        let failed = || format!("failed to prompt for {}", purpose.named());
        let read = tokio::task::spawn_blocking(move || rpassword::prompt_password(question)).await;
        let text = read.map_err(|e| purpose.error(node, failed()).source(e))?.map_err(|e| {
            let hint = match purpose {
                Purpose::Sudo => "there is no terminal: use method \"env\" or \"file\"",
                Purpose::Login(_) => "there is no terminal: use password_env or password_file",
            };
            purpose.error(node, failed()).source(e).hint(hint)
        })?;
        let password = self.share(node, purpose.clone(), SecretString::from(text))?;
        asked.insert(purpose, Arc::clone(&password));
        Ok(password)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::core::error::Error;
    use crate::host::ssh::password::Verdict;

    fn password(passwords: &Passwords, text: &str) -> Result<Arc<Password>> {
        passwords.share("here", Purpose::Sudo, SecretString::from(text))
    }

    /// Lets ten hosts try a password, where each trial ends with `verdict`. Returns the maximum number of trials at the
    /// same time, and the number of all trials.
    async fn ten_hosts(verdict: Option<Verdict>) -> Result<(usize, usize)> {
        let password = password(&Passwords::default(), "horse")?;
        let (now, most, all) = (AtomicUsize::new(0), AtomicUsize::new(0), AtomicUsize::new(0));
        let hosts = (0..10).map(|n| {
            let (password, now, most, all) = (&password, &now, &most, &all);
            let name = format!("w{n}");
            async move {
                let trial = async {
                    all.fetch_add(1, Ordering::SeqCst);
                    most.fetch_max(now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                    tokio::time::sleep(Duration::from_millis(5)).await;
                    now.fetch_sub(1, Ordering::SeqCst);
                    verdict.ok_or_else(|| {
                        password.refuse(&name);
                        Error::failed("no")
                    })
                };
                password.prove(&name, trial).await
            }
        });
        let results = futures::future::join_all(hosts).await;
        assert!(verdict.is_none() || results.iter().all(Result::is_ok));
        assert_eq!(results.iter().filter(|r| r.is_err()).count(), if verdict.is_none() { 10 } else { 0 });
        Ok((most.into_inner(), all.into_inner()))
    }

    #[tokio::test]
    async fn password_is_verified_on_one_host_before_other_hosts_receive_it() -> Result<()> {
        let (most, all) = ten_hosts(Some(Verdict::Accepted)).await?;
        assert_eq!((most, all), (9, 10), "the first alone, then the other nine");
        assert_eq!(ten_hosts(Some(Verdict::NotAsked)).await?, (1, 10), "not one has proved it");
        assert_eq!(ten_hosts(None).await?, (1, 1), "a refused password is sent to no other host");
        Ok(())
    }

    #[tokio::test]
    async fn password_accepted_by_one_host_is_still_sent_to_others_after_a_refusal() -> Result<()> {
        let password = password(&Passwords::default(), "horse")?;
        password.prove("w1", async { Ok(Verdict::Accepted) }).await?;
        password.refuse("w2");
        assert!(password.for_host("w1").is_ok() && password.for_host("w3").is_ok());
        assert!(password.for_host("w2").is_err(), "w2 refused it");
        password.refuse("w1");
        assert!(password.for_host("w1").is_err(), "it was changed on w1");
        Ok(())
    }

    #[tokio::test]
    async fn refused_password_is_not_sent_again_when_it_comes_from_another_source() -> Result<()> {
        let passwords = Passwords::default();
        let (one, other) = (password(&passwords, "horse")?, password(&passwords, "horse")?);
        let file = tempfile::NamedTempFile::new().map_err(|e| Error::failed("temp").source(e))?;
        std::fs::write(file.path(), "horse\r\n").map_err(|e| Error::failed("write").source(e))?;
        let third = passwords.read_file("w1", Purpose::Sudo, file.path()).await?;
        one.refuse("w1");
        for p in [&other, &third] {
            let error = p.for_host("w2").err().map(|e| e.report()).unwrap_or_default();
            assert!(
                error.contains("w2: ") && error.contains("not accepted on w1") && !error.contains("horse"),
                "{error}"
            );
        }
        assert!(password(&passwords, "another")?.for_host("w2").is_ok());
        // A password that sudo refused may still be valid for the SSH login of one user or another.
        let login = |user: &str| passwords.share("w2", Purpose::Login(user.to_owned()), SecretString::from("horse"));
        login("admin")?.refuse("w3");
        let error = login("admin")?.for_host("w2").err().map(|e| e.report()).unwrap_or_default();
        assert!(
            error.contains("the SSH password of admin was not accepted on w3") && !error.contains("horse"),
            "{error}"
        );
        assert!(login("ops")?.for_host("w2").is_ok());
        Ok(())
    }

    #[test]
    fn empty_multiline_or_too_long_sudo_password_is_refused() {
        let passwords = Passwords::default();
        let long = "x".repeat(256);
        for text in ["", "a\nb", "a\r", "a\0b", &long] {
            assert!(password(&passwords, text).is_err(), "{text:?}");
        }
        assert!(password(&passwords, &"x".repeat(255)).is_ok());
    }
}

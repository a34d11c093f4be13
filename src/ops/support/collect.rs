//! Reads the sources on the hosts, each within limits of time and size. What cannot be read becomes an item with a reason.

mod pages;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;

use super::item::{Budget, Form, Item, State};
use super::sources::{self, Source};
use crate::core::error::{Error, Result};
use crate::core::escape::shell_line;
use crate::host::ssh::{SshConnector, SshOptions};
use crate::host::{Answer, Connector, Host, Query};
use crate::inventory::{Inventory, Node};
use crate::ops::{Env, Hosts};

/// The most bytes of an answer. The script cuts its output, but a host need not run the script.
const ANSWER: usize = 32 << 20;
/// The most bytes of the secrets of a host or a namespace.
const SECRETS: usize = 4 << 20;
/// The most files that are copied from a host.
const FILES: usize = 200;
/// The time for an answer to arrive after its command has timed out.
const TRANSFER: Duration = Duration::from_secs(10);
/// After so many commands in a row that time out or have no answer, the others are not tried.
const FAILURES: u8 = 3;

/// What is collected.
#[derive(Debug, Clone)]
pub struct Scope {
    /// The namespaces whose pods and logs are collected.
    pub namespaces: Vec<String>,
    /// The age of the oldest entry of a journal of systemd.
    pub hours: u32,
    /// The time for each item.
    pub seconds: u64,
    /// The bytes of each item.
    pub item_bytes: usize,
    /// The bytes of all items.
    pub bytes: usize,
}

/// What was collected. It still has secrets.
pub struct Evidence {
    pub(super) items: Vec<Item>,
    /// Texts with secrets to search for.
    pub(super) secrets: Vec<Item>,
    /// The names of the operators and their machines.
    pub(super) names: Vec<String>,
    /// The hosts that answered until the end.
    pub hosts: Hosts,
    /// Why the others are missing.
    pub errors: Vec<Error>,
    /// Whether an API server answered.
    pub has_api: bool,
    own: Budget,
}

impl Evidence {
    /// Adds a file that this machine has made, or the reason why there is none.
    pub fn add(&mut self, path: &str, source: &str, text: Result<String>) {
        self.add_as(Form::Text, path, source, text);
    }

    /// As [`Self::add`] for the journal of an operation, with the names of its user and machine.
    pub fn add_journal(&mut self, path: &str, text: Result<String>, names: Vec<String>) {
        self.names.extend(names);
        self.add_as(Form::Log, path, "provision journal show", text);
    }

    fn add_as(&mut self, form: Form, path: &str, source: &str, text: Result<String>) {
        self.items.push(match text {
            Ok(text) => self.own.spend(Item::new(path, source, form, &text, self.own.next())),
            Err(error) => Item::missing(path, source, error.in_short()),
        });
    }
}

/// Connects over SSH, and accepts smaller answers than other commands.
#[must_use]
pub fn connector(known_hosts: Option<PathBuf>) -> Arc<dyn Connector> {
    let usual = SshOptions::default();
    let known_hosts = known_hosts.unwrap_or_else(|| usual.known_hosts.clone());
    Arc::new(SshConnector::new(SshOptions { known_hosts, max_output: ANSWER, ..usual }))
}

/// Collects from all hosts that answer, and from the API. It takes no lease and changes nothing.
pub async fn collect(env: &Env, inv: &Inventory, scope: &Scope) -> Evidence {
    let nodes = inv.machines();
    let (hosts, errors) = env.connect_some(&nodes).await;
    let budget = |left| Budget { left, for_each: scope.item_bytes };
    let (items, secrets, names) = Default::default();
    let own = budget(scope.bytes / 8);
    let mut all = Evidence { items, secrets, names, hosts: hosts.clone(), errors, has_api: false, own };
    let share = scope.bytes / 4 * 3 / nodes.len().max(1);
    let reading = nodes.iter().filter_map(|node| Some((node, hosts.get(&node.name)?))).map(async |(node, host)| {
        let mut reader = Reader::new(host.as_ref(), format!("hosts/{}", node.name), scope, budget(share));
        reader.host(inv, node).await;
        env.console.message(&format!("{}: {} items were read", node.name, reader.items.len()));
        reader
    });
    let reading = futures::stream::iter(reading).buffer_unordered(env.probing.concurrency.max(1)).collect::<Vec<_>>();
    let (readers, api) = tokio::join!(reading, api(inv, &hosts, scope, budget(scope.bytes / 8)));
    for reader in readers {
        if reader.failures >= FAILURES {
            all.hosts.remove(reader.host.name());
            all.errors.push(Error::unreachable("the host stopped answering").on(reader.host.name()));
        }
        all.items.extend(reader.items);
        all.secrets.extend(reader.secrets);
    }
    match api {
        Ok(reader) => {
            all.has_api = reader.failures < FAILURES;
            all.items.extend(reader.items);
            all.secrets.extend(reader.secrets);
        }
        Err(reason) => {
            all.items.push(Item::missing("cluster", "the objects and events of the API", reason));
            let path = "cluster/known-secrets";
            all.secrets.push(Item::missing(path, "the Secrets of the API", "no API server answers"));
        }
    }
    let absent = all.errors.iter().map(|error| (error.host().unwrap_or_default(), error.in_short()));
    for (name, why) in absent.chain(inv.selection.skipped().iter().map(|(name, why)| (name.as_str(), why.clone()))) {
        all.items.push(Item::missing(&format!("hosts/{name}"), "the host", why));
    }
    all
}

/// Reads the API through the first control plane that reaches it: by the endpoint, or else by its own API server.
async fn api<'a>(inv: &Inventory, hosts: &'a Hosts, scope: &'a Scope, budget: Budget) -> Result<Reader<'a>, String> {
    let (planes, mut reasons) = (inv.control_planes(), Vec::new());
    for is_direct in [false, true] {
        let tries = planes.iter().filter_map(|node| Some((node, hosts.get(&node.name)?))).map(async |(node, host)| {
            let mut reader = Reader::new(host.as_ref(), "cluster".into(), scope, Budget { ..budget });
            let server: Vec<String> = is_direct.then(|| sources::own_server(node)).into_iter().collect();
            let test = Source::new("", Form::Text, "kubectl get namespace kube-system").with(&server);
            (reader.read(&test, 4096).await, reader, server)
        });
        for (test, mut reader, server) in futures::future::join_all(tries).await {
            if test.state != State::Complete {
                reasons.push(format!("{}: {}", reader.host.name(), test.reason.lines().last().unwrap_or_default()));
                continue;
            }
            for namespace in &scope.namespaces {
                let secrets = reader.read(&sources::secrets_of(namespace).with(&server), SECRETS).await;
                reader.secrets.push(secrets);
            }
            for source in sources::of_api(&scope.namespaces) {
                reader.store_list(&source.with(&server), &server).await;
            }
            return Ok(reader);
        }
    }
    let reasons = if reasons.is_empty() { "no control plane answers".into() } else { reasons.join("; ") };
    Err(format!("no API server answers: {reasons}"))
}

/// Reads the items of one folder on one host.
struct Reader<'a> {
    host: &'a dyn Host,
    folder: String,
    scope: &'a Scope,
    budget: Budget,
    failures: u8,
    items: Vec<Item>,
    secrets: Vec<Item>,
}

impl<'a> Reader<'a> {
    fn new(host: &'a dyn Host, folder: String, scope: &'a Scope, budget: Budget) -> Self {
        Self { host, folder, scope, budget, failures: 0, items: Vec::new(), secrets: Vec::new() }
    }

    async fn host(&mut self, inv: &Inventory, node: &Node) {
        let secrets = self.read(&sources::secrets_of_host(), SECRETS).await;
        self.secrets.push(secrets);
        let patterns = sources::patterns(&self.scope.namespaces);
        let mut list = self.read(&Source::new("files.txt", Form::Text, "files").with(&patterns), 1 << 20).await;
        let files: Vec<Source> =
            list.text.lines().filter_map(|path| sources::file(path, &patterns)).take(FILES).collect();
        if let omitted @ 1.. = list.text.lines().count() - files.len() {
            let reason = format!("{omitted} files were not copied: beyond the first {FILES}, or with an unusual name");
            self.items.push(Item::missing(&format!("{}/files", self.folder), "the files of files.txt", reason));
        }
        if list.state == State::Complete {
            list = Item::new(&list.path, &list.source, Form::Text, &list.text, self.budget.next());
        } else {
            list.text.clear();
        }
        self.items.push(self.budget.spend(list));
        let (logs, settings): (Vec<Source>, _) = files.into_iter().partition(|file| file.form == Form::Log);
        let journals = sources::journals(self.scope.hours, self.scope.item_bytes);
        for source in settings.iter().chain(&journals) {
            self.store(source).await;
        }
        // Long logs leave space for the other logs, and for the commands.
        let reserved = self.budget.left / 4;
        self.budget.left -= reserved;
        for (done, source) in logs.iter().enumerate() {
            let item = self.read(source, self.budget.next().min(self.budget.left / (logs.len() - done) * 2)).await;
            self.items.push(self.budget.spend(item));
        }
        self.budget.left += reserved;
        // The commands come last, because a host with a fault may hang in several of them.
        for source in &sources::of_host(inv, node) {
            self.store(source).await;
        }
    }

    async fn store(&mut self, source: &Source) {
        let item = self.read(source, self.budget.next()).await;
        self.items.push(self.budget.spend(item));
    }

    async fn read(&mut self, source: &Source, most: usize) -> Item {
        let (path, line) = (format!("{}/{}", self.folder, source.path), shell_line(&source.command));
        if self.failures >= FAILURES {
            return Item::missing(&path, &line, format!("not tried after {FAILURES} commands without an answer"));
        }
        if most < 256 {
            return Item::missing(&path, &line, "the share of --max-size is used up");
        }
        let answer = match self.run(source, most).await {
            Ok(answer) => answer,
            Err(error) => {
                self.failures += 1;
                return Item::missing(&path, &line, error.in_short());
            }
        };
        let (stdout, stderr) = answer.transcript();
        let item = Item::new(&path, &line, source.form, stdout, most);
        // The statuses of `timeout` of GNU and of BusyBox.
        let timed_out = answer.exited_with(124) || answer.exited_with(143);
        // A host whose API server, etcd or containerd hangs still answers.
        let is_of_host =
            self.folder == "cluster" || !matches!(source.command[0].as_str(), "kubectl" | "etcdctl" | "ctr");
        self.failures = if timed_out && is_of_host { self.failures + 1 } else { 0 };
        let found_nothing = source.command[0] == "grep" && (answer.exited_with(1) || answer.exited_with(2));
        match answer.output() {
            Err(_) if timed_out => item.failed(&format!("timed out after {} s", self.scope.seconds)),
            // A command whose output is cut ends with a broken pipe.
            Err(_) if found_nothing || item.state == State::Cut && source.form != Form::Log => item,
            Err(_) if answer.exited_with(127) => item.failed("the host lacks this program"),
            Err(error) => {
                let ended = error.failed_command().map_or("no answer", |command| &command.ended);
                item.failed(&format!("{ended}: {}", last_lines(stderr)))
            }
            Ok(_) => item,
        }
    }

    async fn run(&self, source: &Source, most: usize) -> Result<Answer> {
        // One more byte shows that the output was longer.
        let (seconds, bytes) = (self.scope.seconds.to_string(), (most + 1).to_string());
        let limits = [seconds.as_str(), &bytes, if source.form == Form::Log { "tail" } else { "head" }];
        let words: Vec<&str> = limits.into_iter().chain(source.command.iter().map(String::as_str)).collect();
        let (probes, time) = ([Query::Bounded.probe(&words)], Duration::from_secs(self.scope.seconds) + TRANSFER);
        let answers = tokio::time::timeout(time, self.host.probe(&probes)).await;
        let answers = answers.map_err(|_| Error::unreachable(format!("no answer within {} s", time.as_secs())))?;
        answers?.pop().ok_or_else(|| Error::failed("the host gave no answer"))
    }
}

/// The whole lines at the end of a standard error, which the script may have cut.
fn last_lines(stderr: &str) -> String {
    Item::new("", "", Form::Log, stderr.trim_end(), 4000).text
}

//! A local upstream: an HTTP server with the files of the download sites, and an OCI registry. Both listen on loopback
//! only.

use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use tokio::process::{Child, Command};

use super::process::run;
use super::source::Parts;
use crate::bundle::cache_dir;
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::yaml_scalar;
use crate::core::image::full_name;

const REGISTRIES: [&str; 2] = ["registry.k8s.io", "docker.io"];

/// A running local upstream.
pub struct Upstream {
    /// The base URL of the HTTP server.
    pub http: String,
    /// The base URL of the registry.
    pub registry: String,
    /// The registries that it replaces.
    pub registries: Vec<String>,
    /// The ports of the HTTP server and the registry.
    pub ports: (u16, u16),
    children: Vec<Child>,
    _dir: tempfile::TempDir,
}

/// Two free ports. Both are bound at the same time, because the kernel may return a released port again.
fn free_ports() -> std::io::Result<(u16, u16)> {
    let (first, second) = (TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?);
    Ok((first.local_addr()?.port(), second.local_addr()?.port()))
}

impl Upstream {
    /// Starts the HTTP server and the registry, and pushes the lab's images and those of the layout `more` to it. The
    /// server also has the files of the `earlier` versions, whose images the registry has kept.
    pub(super) async fn start(
        parts: &Parts,
        earlier: &[Parts],
        more: Option<&Path>,
        ports: Option<(u16, u16)>,
    ) -> Result<Self> {
        let (http, registry) = match ports {
            Some(ports) => ports,
            None => free_ports().context(|| "failed to find free ports".into())?,
        };
        let dir = tempfile::tempdir().context(|| "failed to create a directory for the upstream".into())?;
        let nginx = dir.path().join("nginx.conf");
        write(&nginx, &nginx_conf(dir.path(), parts.www(), earlier, http))?;
        let store = cache_dir().join("lab/registry");
        let config = dir.path().join("registry.yml");
        write(&config, &registry_conf(&store, registry))?;
        let spawn = |program: &str, args: &[&str]| -> Result<Child> {
            let log = std::fs::File::create(dir.path().join(format!("{program}.log")))
                .context(|| "failed to write a log".into())?;
            let error = log.try_clone().context(|| "failed to write a log".into())?;
            // The kernel kills them when this process ends for any reason. After a SIGKILL no destructor would run.
            Command::new("setpriv")
                .args(["--pdeathsig", "KILL", program])
                .args(args)
                .stdin(std::process::Stdio::null())
                .stdout(log)
                .stderr(error)
                .kill_on_drop(true)
                .spawn()
                .context(|| format!("failed to start {program}"))
        };
        let conf = nginx.to_string_lossy().into_owned();
        let children = vec![
            spawn("nginx", &["-p", &dir.path().to_string_lossy(), "-c", &conf])?,
            spawn("docker-registry", &["serve", &config.to_string_lossy()])?,
        ];
        let mut this = Self {
            registries: REGISTRIES.map(str::to_owned).into(),
            http: format!("http://127.0.0.1:{http}"),
            registry: format!("http://127.0.0.1:{registry}"),
            ports: (http, registry),
            children,
            _dir: dir,
        };
        this.answer().await?;
        let own = names(parts.images())?;
        futures::future::try_join_all(own.iter().map(|name| this.push(parts.images(), name, name))).await?;

        let Some(layout) = more else { return Ok(this) };
        for name in names(layout)? {
            let Some((registry, path)) = name.split_once('/').filter(|_| full_name(&name).as_ref() == Some(&name))
            else {
                return Err(Error::invalid(format!("{} has an image with the name {name}", layout.display()))
                    .hint("use full names, like docker.io/library/busybox:1.37.0"));
            };
            this.push(layout, &name, path).await?;
            if !this.registries.iter().any(|known| known == registry) {
                this.registries.push(registry.to_owned());
            }
        }
        Ok(this)
    }

    /// An upstream at these addresses that does not run.
    #[cfg(test)]
    pub(super) fn named(http: &str, registry: &str) -> Self {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        Self {
            http: http.into(),
            registry: registry.into(),
            registries: REGISTRIES.map(str::to_owned).into(),
            ports: (0, 0),
            children: Vec::new(),
            _dir: dir,
        }
    }

    /// Stops the HTTP server and the registry.
    ///
    /// Errors: something still answers at one of the addresses. The following steps must work without the upstream.
    pub async fn stop(mut self) -> Result<()> {
        for child in &mut self.children {
            child.kill().await.context(|| "failed to stop the lab's upstream".into())?;
        }
        for url in [&self.http, &self.registry] {
            let address = url.trim_start_matches("http://");
            if tokio::net::TcpStream::connect(address).await.is_ok() {
                return Err(Error::failed(format!("the lab's upstream still answers at {url} after it was stopped")));
            }
        }
        Ok(())
    }

    async fn answer(&self) -> Result<()> {
        crate::oci::tls_init();
        let client = reqwest::Client::builder().no_proxy().build().context(|| "failed to set up HTTP".into())?;
        for url in [format!("{}/", self.http), format!("{}/v2/", self.registry)] {
            let mut tries = 0;
            while client.get(&url).send().await.is_err() {
                tries += 1;
                if tries > 100 {
                    return Err(Error::failed(format!("the lab's upstream does not answer at {url}")));
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }

    /// Pushes the image `name` of an OCI layout as `path`. Charts may name an image by its digest.
    async fn push(&self, layout: &Path, name: &str, path: &str) -> Result<()> {
        let (from, to) =
            (format!("oci:{}:{name}", layout.display()), format!("docker://127.0.0.1:{}/{path}", self.ports.1));
        let copy = ["skopeo", "copy", "--quiet", "--all", "--preserve-digests", "--dest-tls-verify=false", &from, &to];
        run(&copy, "", &format!("push {name} to the lab's registry")).await.map(drop)
    }
}

/// The names of the images in an OCI layout.
fn names(layout: &Path) -> Result<Vec<String>> {
    let reading = || format!("failed to read the images of {}", layout.display());
    let index = crate::core::text::read(layout.join("index.json")).context(reading)?;
    let index: serde_json::Value = serde_json::from_str(&index).context(reading)?;
    let entries = index.get("manifests").and_then(|m| m.as_array()).into_iter().flatten();
    let names = entries.filter_map(|entry| entry.pointer("/annotations/org.opencontainers.image.ref.name")?.as_str());
    Ok(names.map(str::to_owned).collect())
}

fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text).context(|| format!("failed to write {}", path.display()))
}

fn nginx_conf(dir: &Path, www: &Path, earlier: &[Parts], port: u16) -> String {
    let location = |parts: &Parts| {
        format!("location /k8s/release/v{}/ {{ root {}; }} ", parts.get("kubernetes"), parts.www().display())
    };
    let earlier: String = earlier.iter().map(location).collect();
    let (dir, www) = (dir.display(), www.display());
    // One process only: a worker would survive when the master is killed, and continue to serve. It runs as the current
    // user, because other users may not be able to read the directory.
    format!(
        "daemon off;\nmaster_process off;\npid {dir}/nginx.pid;\nerror_log {dir}/error.log;\n\
         events {{}}\nhttp {{\n  access_log off;\n  sendfile on;\n  default_type application/octet-stream;\n  \
         client_body_temp_path {dir}/t1; proxy_temp_path {dir}/t2; fastcgi_temp_path {dir}/t3; uwsgi_temp_path {dir}/t4; scgi_temp_path {dir}/t5;\n  \
         server {{ listen 127.0.0.1:{port}; root {www}; autoindex on; {earlier}}}\n}}\n"
    )
}

fn registry_conf(store: &Path, port: u16) -> String {
    format!(
        "version: 0.1\nlog: {{ level: warn }}\nstorage:\n  filesystem: {{ rootdirectory: {} }}\nhttp:\n  addr: 127.0.0.1:{port}\n",
        yaml_scalar(&store.display().to_string())
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn download_site_and_registry_never_get_the_same_port() -> std::io::Result<()> {
        for _ in 0..50_000 {
            let (http, registry) = super::free_ports()?;
            assert_ne!(http, registry);
        }
        Ok(())
    }
}

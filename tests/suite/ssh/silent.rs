//! SSH servers and agents that stop answering at a stage of a login, on loopback.

use std::borrow::Cow;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;

use provision::inventory::Jump;
use russh::keys::PrivateKey;
use russh::server::{
    Auth, ChannelOpenHandle, Config, Handler, Msg, PublicKeyOffer, Response, Session, VerifiedPublicKey,
};
use russh::{Channel, ChannelId, MethodKind, MethodSet};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixListener};

/// The stage at which a server stops answering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The connection is accepted.
    Accepted,
    /// It has sent its identification.
    Identified,
    /// It has sent this number of bytes.
    Bytes(u64),
    /// Keys are exchanged, and the client requests authentication.
    Authentication,
    /// The client has logged in and opens a channel.
    Channel,
    /// As `Channel`, but only on the first connection. The others are forwarded to the real sshd.
    ChannelOnce,
    /// The client requests a command.
    Exec,
    /// It answers everything, but runs no command.
    RefusesExec,
    /// It accepts a password. Each connection has the next reply, and the last reply is repeated.
    Password(&'static [Reply]),
    /// It requests the password, and closes the connection after the answer.
    Question,
}

/// What a server does after it has received a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    Accepts,
    Closes,
    IsSilent,
}

/// A server on loopback that stops answering at a stage.
pub struct Silent {
    pub port: u16,
    /// As in a .pub file.
    pub host_key: String,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Silent {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Silent {
    /// `key` is the host's private key file. With `Stage::Bytes` the bytes come from the sshd at `real`.
    pub async fn start(stage: Stage, key: &Path, real: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let key: PrivateKey = russh::keys::load_secret_key(key, None).unwrap();
        let host_key = key.public_key().to_openssh().unwrap();
        let mut config = Config::default();
        config.keys = vec![key];
        let config = Arc::new(config);
        let task = tokio::spawn(async move {
            let mut stage = stage;
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stage, stream, real, Arc::clone(&config)));
                stage = match stage {
                    Stage::ChannelOnce => Stage::Bytes(u64::MAX),
                    Stage::Password([_, rest @ ..]) if !rest.is_empty() => Stage::Password(rest),
                    same => same,
                };
            }
        });
        Self { port, host_key, task }
    }

    /// This server as a jump host.
    pub fn jump(&self, key_file: &Path) -> Jump {
        Jump {
            address: "127.0.0.1".into(),
            port: Some(self.port),
            user: Some("root".into()),
            key_file: Some(key_file.to_owned()),
            host_key: Some(self.host_key.clone()),
            ..Jump::default()
        }
    }
}

/// An agent that accepts connections. It lists this public key, if there is one, and answers nothing else.
pub fn agent(socket: &Path, lists: Option<&str>) -> tokio::task::JoinHandle<()> {
    const IDENTITIES_ANSWER: u8 = 12;
    let string = |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
    let answer = lists.map(|public| {
        let key = russh::keys::PublicKey::from_openssh(public).unwrap().to_bytes().unwrap();
        string(&[&[IDENTITIES_ANSWER, 0, 0, 0, 1], &string(&key)[..], &string(b"a key")].concat())
    });
    let listener = UnixListener::bind(socket).unwrap();
    tokio::spawn(async move {
        let mut held = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            if let Some(answer) = &answer {
                stream.read_exact(&mut [0; 5]).await.unwrap();
                stream.write_all(answer).await.unwrap();
            }
            held.push(stream);
        }
    })
}

async fn serve(stage: Stage, mut stream: TcpStream, real: u16, config: Arc<Config>) {
    match stage {
        Stage::Accepted => pending().await,
        Stage::Identified => {
            stream.write_all(b"SSH-2.0-silent\r\n").await.unwrap();
            pending().await
        }
        Stage::Bytes(limit) => {
            let upstream = TcpStream::connect(("127.0.0.1", real)).await.unwrap();
            let (up_read, mut up_write) = upstream.into_split();
            let (mut read, mut write) = stream.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut read, &mut up_write).await });
            let _ = tokio::io::copy(&mut up_read.take(limit), &mut write).await;
            pending::<()>().await
        }
        _ => {
            let session = russh::server::run_stream(config, stream, Server { stage, held: Vec::new() }).await;
            let _ = session.unwrap().await;
        }
    }
}

struct Server {
    stage: Stage,
    /// Replies that are never sent.
    held: Vec<ChannelOpenHandle>,
}

impl Server {
    async fn open(&mut self, reply: ChannelOpenHandle) {
        if matches!(self.stage, Stage::Channel | Stage::ChannelOnce) {
            self.held.push(reply);
        } else {
            reply.accept().await;
        }
    }
}

impl Handler for Server {
    type Error = russh::Error;

    async fn auth_none(&mut self, _user: &str) -> Result<Auth, Self::Error> {
        let method = if self.stage == Stage::Question { MethodKind::KeyboardInteractive } else { MethodKind::Password };
        Ok(Auth::Reject { proceed_with_methods: Some(MethodSet::from(&[method][..])), partial_success: false })
    }

    async fn auth_password(&mut self, _user: &str, _password: &str) -> Result<Auth, Self::Error> {
        match self.stage {
            Stage::Password([Reply::Closes, ..]) => Err(russh::Error::Disconnect),
            Stage::Password([Reply::IsSilent, ..]) => pending().await,
            _ => Ok(Auth::Accept),
        }
    }

    async fn auth_keyboard_interactive<'a>(
        &'a mut self,
        _user: &str,
        _submethods: &str,
        response: Option<Response<'a>>,
    ) -> Result<Auth, Self::Error> {
        if response.is_some() {
            return Err(russh::Error::Disconnect);
        }
        let prompts = Cow::Owned(vec![(Cow::Borrowed("Password: "), false)]);
        Ok(Auth::Partial { name: Cow::Borrowed(""), instructions: Cow::Borrowed(""), prompts })
    }

    async fn auth_publickey_offered(&mut self, _user: &str, _offer: PublicKeyOffer<'_>) -> Result<Auth, Self::Error> {
        if self.stage == Stage::Authentication {
            pending::<()>().await;
        }
        Ok(Auth::Accept)
    }

    async fn auth_publickey(&mut self, _user: &str, _key: VerifiedPublicKey<'_>) -> Result<Auth, Self::Error> {
        Ok(Auth::Accept)
    }

    async fn channel_open_session(
        &mut self,
        _channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _session: &mut Session,
    ) -> Result<(), Self::Error> {
        self.open(reply).await;
        Ok(())
    }

    async fn channel_open_direct_tcpip(
        &mut self,
        _channel: Channel<Msg>,
        _host: &str,
        _port: u32,
        _from: &str,
        _from_port: u32,
        reply: ChannelOpenHandle,
        _session: &mut Session,
    ) -> Result<(), Self::Error> {
        // The channel is accepted, but the other side sends nothing.
        self.open(reply).await;
        Ok(())
    }

    async fn exec_request(
        &mut self,
        channel: ChannelId,
        _line: &[u8],
        session: &mut Session,
    ) -> Result<(), Self::Error> {
        if self.stage == Stage::RefusesExec {
            session.channel_failure(channel)?;
        }
        Ok(())
    }
}

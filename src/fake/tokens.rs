//! The tokens of service accounts, and the keys that sign them.

use std::collections::{BTreeMap, BTreeSet};

use super::effect::{broken, done};
use super::world::World;
use crate::core::node_paths::{TOKEN_KEY, TOKEN_PUBLIC_KEYS};
use crate::host::Output;

/// The keys in use, and the Secrets with tokens.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountTokens {
    /// By control plane, the private key and the public keys that its API server read at its last restart.
    pub loaded: BTreeMap<String, (String, String)>,
    /// The namespaces with a Secret whose token is of the first key.
    pub old_secrets: BTreeSet<String>,
}

impl World {
    /// The API server of a control plane reads its keys.
    pub fn load_token_keys(&mut self, name: &str) {
        if let Some(m) = self.machines.get(name) {
            self.account_tokens.loaded.insert(name.to_owned(), (m.text(TOKEN_KEY), m.text(TOKEN_PUBLIC_KEYS)));
        }
    }

    /// Imitates the script that replaces the tokens in Secrets.
    pub(super) fn replace_tokens(&mut self, name: &str, scope: &str) -> Output {
        if let Err(e) = self.through_admin(name) {
            return broken(1, e);
        }
        let secrets = &mut self.account_tokens.old_secrets;
        secrets.retain(|namespace| scope != "all" && namespace != scope);
        done(secrets.iter().map(|namespace| format!("{namespace}/secret/token\n")).collect::<String>())
    }
}

//! `[security.oidc]`: logins with an identity provider.

use std::io;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::inventory::settings::control_plane::{Component, ComponentFile};

/// The path at which the API server finds the CA of the issuer.
const CA: &str = "/etc/kubernetes/oidc-ca.pem";

/// `[security.oidc]`: people log in with tokens of an `OpenID Connect` provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Oidc {
    /// The URL of the provider, exactly as in the field `iss` of its tokens.
    pub issuer: String,
    /// The client for which the provider issues the tokens.
    pub client_id: String,
    /// The PEM file of the CA that signed the provider's certificate, relative to the inventory. Default: the CAs that
    /// the control planes trust.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The claim with the name of the user.
    #[serde(default = "username_claim")]
    pub username_claim: String,
    /// The claim with the groups of the user.
    #[serde(default = "groups_claim")]
    pub groups_claim: String,
    /// The scopes that `kubeconfig --login` requests besides "openid". Without this key: "email" or "profile" for such a
    /// `username_claim`, and "groups" when `[platform]` has Dex. Other providers may refuse that scope.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// The beginning of all names of users and groups in the cluster. It prevents that the provider issues a name of
    /// Kubernetes itself.
    #[serde(default = "prefix")]
    pub prefix: String,
    /// The content of `ca_file`.
    #[serde(skip)]
    #[schemars(skip)]
    pub ca: Option<String>,
}

fn username_claim() -> String {
    "sub".into()
}
fn groups_claim() -> String {
    "groups".into()
}
fn prefix() -> String {
    "oidc:".into()
}

impl Oidc {
    /// The scopes for which the provider puts the user and the groups into a token. A provider may refuse a scope that it
    /// does not have.
    pub(in crate::inventory) fn login_scopes(&self, of_groups: Option<String>) -> Vec<String> {
        if let Some(scopes) = &self.scopes {
            return scopes.clone();
        }

        let of_user = match self.username_claim.as_str() {
            "email" => Some("email"),
            "name" | "preferred_username" => Some("profile"),
            _ => None,
        };
        of_user.map(str::to_owned).into_iter().chain(of_groups).collect()
    }

    /// Reads the CA. `content` returns the text of a file, or `None` when files are not read.
    pub(in crate::inventory) fn read_ca(
        &mut self,
        content: &dyn Fn(&Path) -> Option<io::Result<String>>,
    ) -> Result<(), String> {
        let Some(text) = self.ca_file.as_deref().and_then(content) else { return Ok(()) };
        let text = text.map_err(|e| e.to_string())?;
        // The file is copied to control planes and into plans.
        if text.contains("PRIVATE KEY") {
            return Err("it contains a private key".into());
        }
        if !text.contains("-----BEGIN CERTIFICATE-----") {
            return Err("it contains no certificate in PEM".into());
        }
        self.ca = Some(text);
        Ok(())
    }

    /// The provider as an entry of `jwt` in an `AuthenticationConfiguration`.
    pub(super) fn authenticator(&self) -> Value {
        let mut issuer = json!({ "url": self.issuer, "audiences": [self.client_id] });
        if let Some(ca) = &self.ca {
            issuer["certificateAuthority"] = json!(ca);
        }
        json!({
            "issuer": issuer,
            "claimMappings": {
                "username": { "claim": self.username_claim, "prefix": self.prefix },
                "groups": { "claim": self.groups_claim, "prefix": self.prefix },
            },
        })
    }

    /// Sets the arguments of an API server that reads no `AuthenticationConfiguration`.
    pub(super) fn set_arguments(&self, api_server: &mut Component) {
        let mut set = |name: &str, value: &str| {
            api_server.extra_args.insert(name.to_owned(), value.to_owned());
        };
        set("oidc-issuer-url", &self.issuer);
        set("oidc-client-id", &self.client_id);
        set("oidc-username-claim", &self.username_claim);
        set("oidc-username-prefix", &self.prefix);
        set("oidc-groups-claim", &self.groups_claim);
        set("oidc-groups-prefix", &self.prefix);
        if let Some(source) = &self.ca_file {
            set("oidc-ca-file", CA);
            let content = Some(self.ca.clone().unwrap_or_default().into());
            api_server.files.push(ComponentFile { path: CA.into(), source: source.clone(), content });
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use crate::inventory::{Inventory, parse};

    const LOGIN: &str = "[security.oidc]\nissuer = \"https://login.example/realms/site\"\nclient_id = \"kubernetes\"\n";

    fn text(version: &str, profile: &str, more: &str) -> String {
        format!(
            "[cluster]\nname = \"t\"\nversion = \"{version}\"\n[endpoint]\nmode = \"first-node\"\n[security]\nprofile = \"{profile}\"\n{more}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
        )
    }

    fn read(version: &str, profile: &str, more: &str) -> Inventory {
        parse(&text(version, profile, more)).unwrap_or_else(|d| panic!("{d:?}")).inventory
    }

    #[test]
    fn oidc_provider_is_set_by_arguments_or_by_the_authentication_configuration() {
        for (version, profile) in [("1.20.2", "hardened"), ("1.36.2", "baseline")] {
            let api = read(version, profile, LOGIN).apiserver;
            assert_eq!(api.extra_args["oidc-issuer-url"], "https://login.example/realms/site", "{version}");
            assert_eq!(api.extra_args["oidc-groups-prefix"], "oidc:", "{version}");
            assert!(!api.extra_args.contains_key("authentication-config"), "{version}");
        }
        let api = read("1.36.2", "hardened", LOGIN).apiserver;
        assert!(!api.extra_args.keys().any(|name| name.starts_with("oidc-")));
        let file = api.files.iter().find(|f| f.path.ends_with("authentication.yaml")).unwrap();
        let value: serde_json::Value = yaml_serde::from_str(file.content.as_ref().unwrap().expose()).unwrap();
        assert_eq!(value["jwt"][0]["issuer"]["audiences"][0], "kubernetes");
        assert_eq!(
            value["jwt"][0]["claimMappings"]["username"],
            serde_json::json!({ "claim": "sub", "prefix": "oidc:" })
        );
        assert!(value["anonymous"]["conditions"].is_array());
    }

    #[test]
    fn login_requests_the_scopes_of_its_claims_unless_the_inventory_lists_others() {
        let dex = "[platform]\nidentity = { name = 'dex', issuer = 'https://login.example/realms/site' }";
        for (more, scopes) in [
            (String::new(), &[][..]),
            (dex.to_owned(), &["groups"]),
            (format!("username_claim = 'email'\n{dex}"), &["email", "groups"]),
            (format!("scopes = ['teams']\n{dex}"), &["teams"]),
        ] {
            assert_eq!(read("1.36.2", "baseline", &format!("{LOGIN}{more}")).login_scopes(), scopes, "{more}");
        }
    }

    #[test]
    fn oidc_ca_file_is_copied_and_refused_when_it_contains_a_private_key() {
        let mut inv = read("1.32.0", "baseline", &format!("{LOGIN}ca_file = \"ca.pem\"\n"));
        let oidc = inv.security.oidc.as_mut().unwrap();
        let mut read = |text: &'static str| oidc.read_ca(&|_| Some(Ok(text.to_owned())));
        assert_eq!(read("-----BEGIN PRIVATE KEY-----\n"), Err("it contains a private key".into()));
        assert_eq!(read("x"), Err("it contains no certificate in PEM".into()));
        assert_eq!(read("-----BEGIN CERTIFICATE-----\n"), Ok(()));
        assert_eq!(oidc.authenticator()["issuer"]["certificateAuthority"], "-----BEGIN CERTIFICATE-----\n");
        let mut api = crate::inventory::Component::default();
        oidc.set_arguments(&mut api);
        assert_eq!(api.extra_args["oidc-ca-file"], api.files[0].path);
        assert_eq!(api.files[0].content.as_ref().unwrap().expose(), "-----BEGIN CERTIFICATE-----\n");
    }

    #[test]
    fn unsafe_and_duplicate_oidc_settings_are_refused() {
        for (setting, wanted) in [
            ("prefix = \"\"", "the provider could issue a name of Kubernetes itself"),
            ("prefix = \"system:\"", "the provider could issue a name of Kubernetes itself"),
            ("issuer = \"http://login.example\"", "is not an https URL"),
            ("client_id = \"\"", "the client has no name"),
        ] {
            let key = setting.split(' ').next().unwrap();
            let lines: String = LOGIN.lines().filter(|l| !l.starts_with(key)).map(|l| format!("{l}\n")).collect();
            let found = parse(&text("1.36.2", "hardened", &format!("{lines}{setting}\n"))).unwrap_err();
            assert!(found.iter().any(|d| d.message.contains(wanted)), "{setting}: {found:?}");
        }
        let twice = format!("{LOGIN}[apiserver.extra_args]\noidc-issuer-url = \"https://login.example\"\n");
        let found = parse(&text("1.36.2", "hardened", &twice)).unwrap_err();
        assert!(found.iter().any(|d| d.message.contains("[security.oidc] sets")), "{found:?}");
    }
}

//! Determines the proxy of a request.

use hyper_util::client::proxy::matcher::Matcher;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{ClientBuilder, NoProxy, Proxy};

use crate::core::error::{Error, Result};

/// What a login must not contain in a URL. The login may be encoded already.
const IN_LOGIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'%').remove(b':').remove(b'-').remove(b'.').remove(b'_');

/// The proxies that the environment names, as valid URLs. Empty for none.
struct Proxies {
    http: String,
    https: String,
    excepted: String,
}

impl Proxies {
    /// Errors (`Invalid`): a variable is not the address of a proxy. The error does not repeat it, for its password.
    fn read(variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let either = |name: &str| {
            [name.to_owned(), name.to_lowercase()].into_iter().find_map(|name| Some((variable(&name)?, name)))
        };
        let proxy = |name: &str| {
            let mut set =
                [name, "ALL_PROXY"].into_iter().filter_map(either).filter(|(value, _)| !value.trim().is_empty());
            let Some((value, name)) = set.next() else { return Ok(String::new()) };
            let url = with_encoded_login(value.trim());
            through(&Matcher::builder().all(url.clone()).build_lossy(), "https://host.example/").map(|_| url).ok_or_else(|| {
                Error::invalid(format!("the variable {name} is not the address of a proxy"))
                    .hint("write it like http://USER:PASSWORD@HOST:PORT or socks5h://HOST:PORT, with %25 for a % in the login")
            })
        };
        let excepted = either("NO_PROXY").map(|(value, _)| value).unwrap_or_default();
        Ok(Self { http: proxy("HTTP_PROXY")?, https: proxy("HTTPS_PROXY")?, excepted })
    }

    fn matcher(self) -> Matcher {
        Matcher::builder().http(self.http).https(self.https).no(self.excepted).build_lossy()
    }
}

/// Encodes a login like `DOMAIN\user:pass#word`, which curl and browsers accept as it is.
fn with_encoded_login(proxy: &str) -> String {
    let (scheme, rest) = proxy.split_once("://").unwrap_or(("http", proxy));
    match rest.rsplit_once('@') {
        Some((login, host)) => format!("{scheme}://{}@{host}", utf8_percent_encode(login, IN_LOGIN)),
        None => format!("{scheme}://{rest}"),
    }
}

/// Adds the proxies of the environment (HTTPS_PROXY, HTTP_PROXY, ALL_PROXY, NO_PROXY) to a client.
///
/// Errors (`Invalid`): a variable is not the address of a proxy.
pub(super) fn with_proxies(client: ClientBuilder) -> Result<ClientBuilder> {
    let Proxies { http, https, excepted } = Proxies::read(|name| std::env::var(name).ok())?;
    let proxies = [(!http.is_empty()).then(|| Proxy::http(&http)), (!https.is_empty()).then(|| Proxy::https(&https))];
    proxies.into_iter().flatten().try_fold(client.no_proxy(), |client, proxy| {
        let proxy =
            proxy.map_err(|_| Error::invalid("HTTPS_PROXY, HTTP_PROXY or ALL_PROXY is not the address of a proxy"))?;
        Ok(client.proxy(proxy.no_proxy(NoProxy::from_string(&excepted))))
    })
}

/// The proxy for a URL from the environment, without its login.
pub(super) fn proxy_of(url: &str) -> Option<String> {
    through(&Proxies::read(|name| std::env::var(name).ok()).ok()?.matcher(), url)
}

fn through(proxies: &Matcher, url: &str) -> Option<String> {
    let uri = proxies.intercept(&url.parse().ok()?)?.uri().clone();
    let host = uri.host()?;
    let port = uri.port().map(|p| format!(":{p}")).unwrap_or_default();
    Some(format!("{}://{host}{port}", uri.scheme_str().unwrap_or("http")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_is_encoded_and_a_variable_that_names_no_proxy_is_refused() {
        let read = |value: &'static str| Proxies::read(|name| (name == "https_proxy").then(|| value.to_owned()));
        for (value, url) in [
            ("http://CORP\\ann:a#b/c@d@proxy.example:3128", "http://CORP%5Cann:a%23b%2Fc%40d@proxy.example:3128"),
            ("ann:a%23b@proxy.example:3128", "http://ann:a%23b@proxy.example:3128"),
            ("socks5h://proxy.example:1080", "socks5h://proxy.example:1080"),
            ("", ""),
        ] {
            assert_eq!(
                read(value).map(|proxies| (proxies.https, proxies.http)).ok(),
                Some((url.into(), String::new()))
            );
        }
        for value in ["ftp://ann:secret@proxy.example", "http://ann:secret@proxy example"] {
            let report = read(value).err().map(|error| error.report()).unwrap_or_default();
            assert!(report.contains("https_proxy is not") && !report.contains("secret"), "{report}");
        }
    }

    #[test]
    fn proxy_is_reported_without_credentials_and_only_for_proxied_urls() {
        let proxies =
            Matcher::builder().https("http://me:geheim@proxy.example:3128").no("mirror.example").build_lossy();
        let of = |url| through(&proxies, url);
        assert_eq!(of("https://registry.example/v2/").as_deref(), Some("http://proxy.example:3128"));
        assert_eq!(of("https://mirror.example/x"), None);
        assert_eq!(of("http://registry.example/"), None);
        assert_eq!(of("no url at all"), None);
    }
}

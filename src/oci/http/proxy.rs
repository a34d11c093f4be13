//! Determines the proxy of a request.

use hyper_util::client::proxy::matcher::Matcher;

/// The proxy for a URL from the environment (HTTPS_PROXY, HTTP_PROXY, ALL_PROXY, NO_PROXY), without its login.
pub(super) fn proxy_of(url: &str) -> Option<String> {
    through(&Matcher::from_system(), url)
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
    fn proxy_is_reported_without_credentials_and_only_for_proxied_urls() {
        let proxies = Matcher::builder().https("http://me:geheim@proxy.example:3128").no("mirror.example").build();
        let of = |url| through(&proxies, url);
        assert_eq!(of("https://registry.example/v2/").as_deref(), Some("http://proxy.example:3128"));
        assert_eq!(of("https://mirror.example/x"), None);
        assert_eq!(of("http://registry.example/"), None);
        assert_eq!(of("no url at all"), None);
    }
}

//! The webhooks and API services on which the API depends.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::client::Api;
use super::meta::{Condition, Metadata};
use super::path::Resource;
use super::response::excerpt;
use crate::core::error::Result;
use crate::core::refusal::listed;

#[derive(Deserialize)]
struct ApiService {
    metadata: Metadata,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
struct Configuration {
    metadata: Metadata,
    #[serde(default)]
    webhooks: Vec<Webhook>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Status {
    conditions: Vec<Condition>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Webhook {
    failure_policy: String,
    client_config: ClientConfig,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ClientConfig {
    service: Option<Service>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Service {
    namespace: String,
    name: String,
}

/// A sentence for each API service that does not answer.
pub async fn dead_api_services(api: Api<'_>) -> Result<Vec<String>> {
    let services: Vec<ApiService> = api.list(&Resource::API_SERVICES.all()).await?;
    let sentence = |service: &ApiService| {
        let failure = service.status.conditions.iter().find(|condition| condition.is("Available", "False"))?;
        let (name, why) = (&service.metadata.name, &failure.message);
        Some(excerpt(&format!("API service {name} is down, so no namespace can be deleted: {why}")))
    };
    Ok(services.iter().filter_map(sentence).collect())
}

/// A sentence for each Service without a ready pod whose webhooks refuse requests then. A webhook with a URL is not tested.
pub async fn dead_webhooks(api: Api<'_>) -> Result<Vec<String>> {
    let mut users: BTreeMap<Service, Vec<String>> = BTreeMap::new();
    for resource in [Resource::MUTATING_WEBHOOK_CONFIGURATIONS, Resource::VALIDATING_WEBHOOK_CONFIGURATIONS] {
        for Configuration { metadata, webhooks } in api.list(&resource.all()).await? {
            let required = webhooks.into_iter().filter(|webhook| webhook.failure_policy != "Ignore");
            for service in required.filter_map(|webhook| webhook.client_config.service) {
                users.entry(service).or_default().push(metadata.name.clone());
            }
        }
    }

    let mut sentences = Vec::new();
    for (service, mut names) in users {
        if !has_backend(api, &service).await? {
            names.dedup();
            let (names, Service { namespace, name }) = (listed(names.iter().map(String::as_str)), service);
            sentences.push(excerpt(&format!(
                "webhook {names} refuses requests: Service {namespace}/{name} has no ready pod"
            )));
        }
    }
    Ok(sentences)
}

async fn has_backend(api: Api<'_>, Service { namespace, name }: &Service) -> Result<bool> {
    if let Some(endpoints) = api.get::<Value>(&Resource::ENDPOINTS.within(namespace).join(name)).await? {
        return Ok(endpoints["subsets"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|subset| subset["addresses"][0].is_object()));
    }

    // A Service without a selector has an external name, or addresses that the site manages.
    let service: Option<Value> = api.get(&Resource::SERVICES.within(namespace).join(name)).await?;
    Ok(service.is_some_and(|service| service["spec"]["selector"].is_null()))
}

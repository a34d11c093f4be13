//! The devices of Dynamic Resource Allocation. Their drivers publish them in ResourceSlices, and not in the node object.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::client::Api;
use super::path::Resource;
use crate::core::error::Result;

/// The API of ResourceSlices, which Kubernetes serves from 1.34 on.
pub const DRA: &str = "resource.k8s.io/v1";
const SLICES: Resource<'_> = Resource { api_version: DRA, plural: "resourceslices" };
/// A node may publish any number of drivers.
const MOST_DRIVERS: usize = 32;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Slices {
    items: Vec<Slice>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Slice {
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    driver: String,
    pool: Pool,
    devices: Vec<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Pool {
    name: String,
    generation: i64,
}

/// By driver, how many devices a node offers. Empty for a cluster without this API.
pub async fn devices_of_drivers(api: Api<'_>, node: &str) -> Result<BTreeMap<String, usize>> {
    let slices: Option<Slices> = api.get(&SLICES.all().fields(&format!("spec.nodeName={node}"))).await?;

    // Only the slices of the newest generation of a pool count.
    let mut pools: BTreeMap<(String, String), BTreeMap<i64, usize>> = BTreeMap::new();
    for Slice { spec: Spec { driver, pool, devices } } in slices.unwrap_or_default().items {
        *pools.entry((driver, pool.name)).or_default().entry(pool.generation).or_default() += devices.len();
    }

    let mut drivers: BTreeMap<String, usize> = BTreeMap::new();
    for ((driver, _), generations) in pools {
        *drivers.entry(driver).or_default() += generations.into_values().next_back().unwrap_or(0);
    }
    Ok(drivers.into_iter().filter(|(_, count)| *count > 0).take(MOST_DRIVERS).collect())
}

//! The built-in chart that installs plain objects.

use std::collections::BTreeMap;

use serde_json::Value;

use super::charts::{Chart, ChartSource};

/// The source of the chart that installs the objects in its values. It is part of provision.
pub const OBJECTS_CHART: &str = "builtin:objects";

/// The namespace of Kubernetes itself.
pub(in crate::inventory) const KUBE_SYSTEM: &str = "kube-system";

/// A release that consists of these objects.
pub(in crate::inventory) fn objects_chart(name: &str, namespace: &str, objects: Vec<Value>) -> Chart {
    let source = ChartSource { path: Some(OBJECTS_CHART.into()), ..ChartSource::default() };
    Chart { values: BTreeMap::from([("objects".into(), Value::Array(objects))]), ..Chart::new(name, namespace, source) }
}

impl Chart {
    /// Whether this is a release of plain objects.
    #[must_use]
    pub fn is_objects(&self) -> bool {
        self.source.path.as_deref() == Some(OBJECTS_CHART.as_ref())
    }
}

//! Warns of misspelt fields of the KubeletConfiguration, which the kubelet ignores. Newer versions have more fields, so a
//! key counts only when it is almost one of these.
//!
//! Source: <https://kubernetes.io/docs/reference/config-api/kubelet-config.v1beta1/>.

use serde_json::Value;

use crate::inventory::file::tree::{Finding, each};

const FIELDS: &str = "address allowedUnsafeSysctls authentication authorization cgroupDriver cgroupRoot cgroupsPerQOS \
    clusterDNS clusterDomain configMapAndSecretChangeDetectionStrategy containerLogMaxFiles containerLogMaxSize \
    containerLogMaxWorkers containerLogMonitorInterval containerRuntimeEndpoint contentType cpuCFSQuota cpuCFSQuotaPeriod \
    cpuManagerPolicy cpuManagerPolicyOptions cpuManagerReconcilePeriod crashLoopBackOff enableContentionProfiling \
    enableControllerAttachDetach enableDebugFlagsHandler enableDebuggingHandlers enableProfilingHandler enableServer \
    enableSystemLogHandler enableSystemLogQuery enforceNodeAllocatable eventBurst eventRecordQPS evictionHard \
    evictionMaxPodGracePeriod evictionMinimumReclaim evictionPressureTransitionPeriod evictionSoft evictionSoftGracePeriod \
    failCgroupV1 failSwapOn featureGates fileCheckFrequency hairpinMode healthzBindAddress healthzPort httpCheckFrequency \
    imageGCHighThresholdPercent imageGCLowThresholdPercent imageMaximumGCAge imageMinimumGCAge imageServiceEndpoint \
    kernelMemcgNotification kubeAPIBurst kubeAPIQPS kubeReserved kubeReservedCgroup kubeletCgroups \
    localStorageCapacityIsolation logging makeIPTablesUtilChains maxOpenFiles maxParallelImagePulls maxPods \
    memoryManagerPolicy memorySwap memoryThrottlingFactor mergeDefaultEvictionSettings nodeLeaseDurationSeconds \
    nodeStatusMaxImages nodeStatusReportFrequency nodeStatusUpdateFrequency oomScoreAdj podCIDR podLogsDir podPidsLimit \
    podsPerCore port protectKernelDefaults providerID qosReserved readOnlyPort registerNode registerWithTaints \
    registryBurst registryPullQPS reservedMemory reservedSystemCPUs resolvConf rotateCertificates runtimeRequestTimeout \
    seccompDefault serializeImagePulls serverTLSBootstrap shutdownGracePeriod shutdownGracePeriodByPodPriority \
    shutdownGracePeriodCriticalPods singleProcessOOMKill staticPodPath staticPodURL streamingConnectionIdleTimeout \
    syncFrequency systemCgroups systemReserved systemReservedCgroup tlsCertFile tlsCipherSuites tlsMinVersion \
    tlsPrivateKeyFile topologyManagerPolicy topologyManagerPolicyOptions topologyManagerScope tracing volumePluginDir \
    volumeStatsAggPeriod";

pub(super) fn check(json: &Value, found: &mut Vec<Finding>) {
    each(json, &mut |path, _| {
        let words: Vec<String> = path.iter().map(ToString::to_string).collect();
        let [.., kubelet, config, key] = &words[..] else { return true };
        let is_ours = matches!(words.first().map(String::as_str), Some("kubelet" | "pools"));
        if !is_ours || kubelet != "kubelet" || config != "config" {
            return true;
        }

        if let Some(field) = intended(key) {
            found.push(Finding::warning(
                path.clone(),
                "the kubelet ignores this unknown field",
                format!("did you mean `{field}`?"),
            ));
        }
        true
    });
}

/// The field from which `key` differs only in case, in separators, or in one letter.
fn intended(key: &str) -> Option<&'static str> {
    if FIELDS.split(' ').any(|field| field == key) {
        return None;
    }

    let plain = key.to_lowercase().replace(['-', '_'], "");
    FIELDS.split(' ').find(|field| strsim::damerau_levenshtein(&field.to_lowercase(), &plain) <= 1)
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn misspelt_field_is_a_warning_wherever_the_kubelet_is_configured() {
        for (table, key, field) in [
            ("kubelet", "maxpods", Some("maxPods")),
            ("pools.a.kubelet", "max_pods", Some("maxPods")),
            ("kubelet", "registryBurts", Some("registryBurst")),
            ("kubelet", "maxPods", None),
            ("kubelet", "fieldOfTheNextVersion", None),
        ] {
            let text = format!(
                "cluster = {{ name = 't', version = '1.36.2' }}\nendpoint.mode = 'haproxy'\n\
                 hosts = [{{ name = 'a', address = '10.0.0.1', role = 'both', pool = 'a' }}]\n[pools.a]\n[{table}.config]\n{key} = 100"
            );
            let warnings = parse(&text).unwrap_or_else(|problems| panic!("{problems:?}")).warnings;

            let helps: Vec<String> = warnings.into_iter().map(|warning| warning.help).collect();
            assert_eq!(helps, Vec::from_iter(field.map(|field| format!("did you mean `{field}`?"))), "{key}");
        }
    }
}

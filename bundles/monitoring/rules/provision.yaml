# Alerts for the metrics of provision: docs/src/day-two/monitoring.md. Control planes write them with the label `host`, and
# `status --metrics` writes some without it.
groups:
  - name: provision
    rules:
      # The kubelet renews its own certificates, and signs the one that it serves itself. Of two values for one file, the lower
      # one is from before a renewal: an old file of `status --metrics` still has it.
      - alert: ProvisionCertificateExpires
        expr: min by (cluster, host) (max by (cluster, host, path) (provision_certificate_expiry_timestamp_seconds{path!~"/var/lib/kubelet/.+"})) - time() < 30 * 86400
        for: 1h
        labels:
          severity: warning
        annotations: &certificate
          summary: A certificate of a control plane expires soon
          description: The first certificate of {{ $labels.host }} expires in {{ $value | humanizeDuration }}. The API stops when it has expired.
          action: "`provision certs check` shows the files. Run `provision certs renew`; for a CA, `provision certs rotate-ca`."
      - alert: ProvisionCertificateExpires
        expr: min by (cluster, host) (max by (cluster, host, path) (provision_certificate_expiry_timestamp_seconds{path!~"/var/lib/kubelet/.+"})) - time() < 7 * 86400
        for: 10m
        labels:
          severity: critical
        annotations: *certificate
      # A backup may be late by half of the time between two of them.
      - alert: ProvisionBackupTooOld
        expr: time() - provision_backup_timestamp_seconds > 1.5 * provision_backup_interval_seconds + 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A control plane creates no backups of etcd
          description: The newest scheduled backup on {{ $labels.host }} is {{ $value | humanizeDuration }} old.
          action: On the host, read `journalctl -u provision-etcd-snapshot.service`. `provision etcd snapshot -o DIR` creates a backup now.
      - alert: ProvisionDrillFailed
        expr: provision_etcd_drill_success == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A backup of etcd could not be restored
          description: "The last test of a restore failed on {{ or $labels.host $labels.instance }}: the backups may be useless."
          action: On the host, read `journalctl -u 'provision-etcd-drill*'`. Create a new backup with `provision etcd snapshot -o DIR`.
      - alert: ProvisionDrillTooOld
        expr: time() - provision_etcd_drill_timestamp_seconds > 40 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: No backup of etcd was restored as a test for a long time
          description: The last test of a restore on {{ or $labels.host $labels.instance }} was {{ $value | humanizeDuration }} ago.
          action: On the host, read `systemctl list-timers 'provision-*'` and `journalctl -u 'provision-etcd-drill*'`.
      # A member without a quorum does not answer, so one member that answers is enough.
      - alert: ProvisionEtcdWithoutQuorum
        expr: max by (cluster) (provision_etcd_healthy{host!=""}) == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: etcd has no quorum
          description: No control plane can read from etcd. The API refuses all changes.
          action: Start the hosts of the lost members again. If more than half of the members are lost for ever, run `provision etcd recover`, or `provision etcd restore` when no member is left.
      - alert: ProvisionEtcdOneFailureLeft
        expr: |-
          max by (cluster) (provision_etcd_voters_answering{host!=""}) <= max by (cluster) (provision_etcd_quorum{host!=""})
          and
          max by (cluster) (provision_etcd_voters_answering{host!=""}) < max by (cluster) (provision_etcd_voters{host!=""})
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: etcd does not survive the loss of another member
          description: Only {{ $value }} members of etcd answer. The loss of one more member stops the cluster.
          action: "`provision status` names the member that does not answer. Start its host again, or replace it with `provision node replace OLD NEW`."
      # kube_node_info has the workers too. The first part works without kube-state-metrics.
      - alert: ProvisionVersionsDiffer
        expr: |-
          count by (cluster, component) (count by (cluster, component, version) (provision_version_info)) > 1
          or on ()
          label_replace(count by (cluster) (count by (cluster, kubelet_version) (kube_node_info)) > 1, "component", "kubelet", "", "")
          or on ()
          label_replace(count by (cluster) (count by (cluster, container_runtime_version) (kube_node_info)) > 1, "component", "containerd", "", "")
        for: 12h
        labels:
          severity: warning
        annotations:
          summary: Nodes have different versions for longer than an upgrade lasts
          description: The nodes have {{ $value }} versions of {{ $labels.component }}. An upgrade did not finish, or a node was rolled back.
          action: "`provision status` shows the versions, and `provision apply` continues the upgrade."
      - alert: ProvisionMetricsStale
        expr: time() - provision_checked_timestamp_seconds{host!=""} > 1800 or time() - provision_checked_timestamp_seconds{host=""} > 2 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Metrics of provision are not updated any more
          description: The metrics of {{ or $labels.host "provision status" }} are {{ $value | humanizeDuration }} old. The other alerts of provision may be wrong.
          action: On a control plane, read `journalctl -u provision-node-metrics.service`. Elsewhere, check the job that runs `provision status --metrics`.
      # Nothing is missing where the inventory turns the metrics off on all control planes.
      - alert: ProvisionMetricsMissing
        expr: count by (cluster) (kube_node_role{role="control-plane"}) > on () group_left () count(provision_checked_timestamp_seconds{host!=""})
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A control plane has no metrics of provision
          description: Of {{ $value }} control planes, at least one has no file in /var/lib/provision/metrics, or its node_exporter does not read it.
          action: Run `provision plan`. On the host, read `journalctl -u provision-node-metrics.service`.
      - alert: ProvisionDrift
        expr: provision_drift > 0
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: The cluster differs from its inventory
          description: "{{ $value }} differences from the inventory are not corrected by `provision apply`."
          action: "`provision plan` lists them."
      - alert: ProvisionOperationFailed
        expr: provision_last_operation_succeeded == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The last operation of provision failed
          description: The last operation on cluster {{ $labels.cluster }} failed and was not repeated.
          action: "`provision journal show CLUSTER` shows the error. Run the same command again: it continues."

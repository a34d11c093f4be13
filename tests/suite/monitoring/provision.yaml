# Unit tests of the alerts for `promtool test rules`. Every alert fires at least once and is silent at least once. The
# tests begin at the time 0, so a time is a number of seconds since then: 864000 are ten days.
rule_files:
  - ../../../bundles/monitoring/rules/provision.yaml
evaluation_interval: 5m
tests:
  - name: certificates have 30 days and 7 days after an hour; one was renewed, and the kubelet renews another
    interval: 5m
    input_series:
      - series: provision_certificate_expiry_timestamp_seconds{cluster="prod",host="cp1",path="/etc/kubernetes/pki/apiserver.crt",instance="a"}
        values: 2595600+0x50
      - series: provision_certificate_expiry_timestamp_seconds{cluster="prod",host="cp1",path="/etc/kubernetes/pki/apiserver.crt",instance="b"}
        values: 86400+0x50
      - series: provision_certificate_expiry_timestamp_seconds{cluster="prod",host="cp1",path="/var/lib/kubelet/pki/kubelet-client-current.pem",instance="a"}
        values: 86400+0x50
      - series: provision_certificate_expiry_timestamp_seconds{cluster="old",host="cp1",path="/etc/kubernetes/pki/apiserver.crt"}
        values: _x12 608400+0x38
    alert_rule_test:
      - eval_time: 50m
        alertname: ProvisionCertificateExpires
      - eval_time: 3h
        alertname: ProvisionCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, cluster: prod, host: cp1 }
            exp_annotations:
              summary: A certificate of a control plane expires soon
              description: The first certificate of cp1 expires in 29d 22h 0m 0s. The API stops when it has expired.
              action: "`provision certs check` shows the files. Run `provision certs renew`; for a CA, `provision certs rotate-ca`."
          - exp_labels: { severity: warning, cluster: old, host: cp1 }
            exp_annotations: &soon
              summary: A certificate of a control plane expires soon
              description: The first certificate of cp1 expires in 6d 22h 0m 0s. The API stops when it has expired.
              action: "`provision certs check` shows the files. Run `provision certs renew`; for a CA, `provision certs rotate-ca`."
          - exp_labels: { severity: critical, cluster: old, host: cp1 }
            exp_annotations: *soon

  - name: the last daily backup is from the first minute
    interval: 5m
    input_series:
      - series: provision_backup_timestamp_seconds{cluster="prod",host="cp1"}
        values: 60+0x600
      - series: provision_backup_interval_seconds{cluster="prod",host="cp1"}
        values: 86400+0x600
    alert_rule_test:
      - eval_time: 36h
        alertname: ProvisionBackupTooOld
      - eval_time: 38h
        alertname: ProvisionBackupTooOld
        exp_alerts:
          - exp_labels: { severity: warning, cluster: prod, host: cp1 }
            exp_annotations:
              summary: A control plane creates no backups of etcd
              description: The newest scheduled backup on cp1 is 1d 13h 59m 0s old.
              action: On the host, read `journalctl -u provision-etcd-snapshot.service`. `provision etcd snapshot -o DIR` creates a backup now.

  - name: a test of a restore fails after an hour, and another one is 40 days old after an hour
    interval: 5m
    input_series:
      - series: provision_etcd_drill_success{host="cp1",instance="a"}
        values: 1+0x11 0+0x36
      - series: provision_etcd_drill_timestamp_seconds{instance="192.0.2.11:9100"}
        values: -3452400+0x48
    alert_rule_test:
      - eval_time: 1h
        alertname: ProvisionDrillFailed
      - eval_time: 2h
        alertname: ProvisionDrillFailed
        exp_alerts:
          - exp_labels: { severity: critical, host: cp1, instance: a }
            exp_annotations:
              summary: A backup of etcd could not be restored
              description: "The last test of a restore failed on cp1: the backups may be useless."
              action: On the host, read `journalctl -u 'provision-etcd-drill*'`. Create a new backup with `provision etcd snapshot -o DIR`.
      - eval_time: 1h
        alertname: ProvisionDrillTooOld
      - eval_time: 3h
        alertname: ProvisionDrillTooOld
        exp_alerts:
          - exp_labels: { severity: warning, instance: "192.0.2.11:9100" }
            exp_annotations:
              summary: No backup of etcd was restored as a test for a long time
              description: The last test of a restore on 192.0.2.11:9100 was 40d 2h 0m 0s ago.
              action: On the host, read `systemctl list-timers 'provision-*'` and `journalctl -u 'provision-etcd-drill*'`.

  - name: etcd loses one of three members after an hour, and one more after two hours
    interval: 5m
    input_series:
      # The first host keeps the member that is left, and the second one loses its member last.
      - series: provision_etcd_healthy{cluster="prod",host="cp1"}
        values: 1+0x24 0+0x24
      - series: provision_etcd_healthy{cluster="prod",host="cp2"}
        values: 1+0x24 0+0x24
      - series: provision_etcd_healthy{cluster="prod",host="cp3"}
        values: 1+0x12 0+0x36
      - series: provision_etcd_voters{cluster="prod",host="cp1"}
        values: 3+0x24 _x24
      - series: provision_etcd_voters_answering{cluster="prod",host="cp1"}
        values: 3+0x12 2+0x11 _x24
      - series: provision_etcd_quorum{cluster="prod",host="cp1"}
        values: 2+0x24 _x24
      # A cluster with a single member is healthy.
      - series: provision_etcd_voters{cluster="small",host="cp1"}
        values: 1+0x48
      - series: provision_etcd_voters_answering{cluster="small",host="cp1"}
        values: 1+0x48
      - series: provision_etcd_quorum{cluster="small",host="cp1"}
        values: 1+0x48
      # An old file of `status --metrics` does not hide the loss.
      - series: provision_etcd_healthy{cluster="prod"}
        values: 1+0x48
    alert_rule_test:
      - eval_time: 1h
        alertname: ProvisionEtcdOneFailureLeft
      - eval_time: 110m
        alertname: ProvisionEtcdOneFailureLeft
        exp_alerts:
          - exp_labels: { severity: critical, cluster: prod }
            exp_annotations:
              summary: etcd does not survive the loss of another member
              description: Only 2 members of etcd answer. The loss of one more member stops the cluster.
              action: "`provision status` names the member that does not answer. Start its host again, or replace it with `provision node replace OLD NEW`."
      - eval_time: 110m
        alertname: ProvisionEtcdWithoutQuorum
      - eval_time: 3h
        alertname: ProvisionEtcdWithoutQuorum
        exp_alerts:
          - exp_labels: { severity: critical, cluster: prod }
            exp_annotations:
              summary: etcd has no quorum
              description: No control plane can read from etcd. The API refuses all changes.
              action: Start the hosts of the lost members again. If more than half of the members are lost for ever, run `provision etcd recover`, or `provision etcd restore` when no member is left.

  - name: an upgrade stops after the first control plane
    interval: 5m
    input_series:
      - series: provision_version_info{cluster="prod",host="cp1",component="kubelet",version="1.36.2"}
        values: 1+0x300
      - series: provision_version_info{cluster="prod",host="cp2",component="kubelet",version="1.35.6"}
        values: 1+0x300
      - series: provision_version_info{cluster="prod",host="cp1",component="containerd",version="2.1.9"}
        values: 1+0x300
      - series: kube_node_info{node="cp1",kubelet_version="v1.36.2"}
        values: 1+0x300
      - series: kube_node_info{node="cp2",kubelet_version="v1.35.6"}
        values: 1+0x300
    alert_rule_test:
      - eval_time: 11h
        alertname: ProvisionVersionsDiffer
      - eval_time: 13h
        alertname: ProvisionVersionsDiffer
        exp_alerts:
          - exp_labels: { severity: warning, cluster: prod, component: kubelet }
            exp_annotations:
              summary: Nodes have different versions for longer than an upgrade lasts
              description: The nodes have 2 versions of kubelet. An upgrade did not finish, or a node was rolled back.
              action: "`provision status` shows the versions, and `provision apply` continues the upgrade."

  - name: a worker has another containerd than the control planes, which have the same one
    interval: 5m
    input_series:
      - series: provision_version_info{cluster="prod",host="cp1",component="containerd",version="2.1.9"}
        values: 1+0x300
      - series: kube_node_info{node="cp1",kubelet_version="v1.36.2",container_runtime_version="containerd://2.1.9"}
        values: 1+0x300
      - series: kube_node_info{node="w1",kubelet_version="v1.36.2",container_runtime_version="containerd://1.7.24"}
        values: 1+0x300
    promql_expr_test:
      - eval_time: 13h
        expr: count by (component) (ALERTS{alertname="ProvisionVersionsDiffer",alertstate="firing"})
        exp_samples:
          - labels: '{component="containerd"}'
            value: 1

  - name: one control plane stops writing metrics, one never did, and `status --metrics` ran once
    interval: 5m
    input_series:
      - series: provision_checked_timestamp_seconds{cluster="prod",host="cp1"}
        values: 60+300x12 3660+0x700
      - series: provision_checked_timestamp_seconds{cluster="prod",host="cp2"}
        values: 60+300x712
      - series: provision_checked_timestamp_seconds{cluster="prod"}
        values: 60+0x712
      - series: kube_node_role{node="cp1",role="control-plane"}
        values: 1+0x712
      - series: kube_node_role{node="cp2",role="control-plane"}
        values: 1+0x712
      - series: kube_node_role{node="cp3",role="control-plane"}
        values: _x12 1+0x700
    alert_rule_test:
      - eval_time: 1h
        alertname: ProvisionMetricsStale
      - eval_time: 2h
        alertname: ProvisionMetricsStale
        exp_alerts:
          - exp_labels: { severity: warning, cluster: prod, host: cp1 }
            exp_annotations:
              summary: Metrics of provision are not updated any more
              description: The metrics of cp1 are 59m 0s old. The other alerts of provision may be wrong.
              action: On a control plane, read `journalctl -u provision-node-metrics.service`. Elsewhere, check the job that runs `provision status --metrics`.
      - eval_time: 1h
        alertname: ProvisionMetricsMissing
      - eval_time: 3h
        alertname: ProvisionMetricsMissing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A control plane has no metrics of provision
              description: Of 3 control planes, at least one has no file in /var/lib/provision/metrics, or its node_exporter does not read it.
              action: Run `provision plan`. On the host, read `journalctl -u provision-node-metrics.service`.
    promql_expr_test:
      - eval_time: 50h
        expr: count by (host) (ALERTS{alertname="ProvisionMetricsStale",alertstate="firing"})
        exp_samples:
          - labels: '{host="cp1"}'
            value: 1
          - labels: "{}"
            value: 1

  - name: drift, and a failed operation
    interval: 5m
    input_series:
      - series: provision_drift{cluster="prod"}
        values: 2+0x400
      - series: provision_last_operation_succeeded{cluster="prod"}
        values: 0+0x400
    alert_rule_test:
      - eval_time: 23h
        alertname: ProvisionDrift
      - eval_time: 25h
        alertname: ProvisionDrift
        exp_alerts:
          - exp_labels: { severity: warning, cluster: prod }
            exp_annotations:
              summary: The cluster differs from its inventory
              description: "2 differences from the inventory are not corrected by `provision apply`."
              action: "`provision plan` lists them."
      - eval_time: 50m
        alertname: ProvisionOperationFailed
      - eval_time: 2h
        alertname: ProvisionOperationFailed
        exp_alerts:
          - exp_labels: { severity: warning, cluster: prod }
            exp_annotations:
              summary: The last operation of provision failed
              description: The last operation on cluster prod failed and was not repeated.
              action: "`provision journal show CLUSTER` shows the error. Run the same command again: it continues."

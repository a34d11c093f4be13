apiVersion: v1
kind: ConfigMap
metadata:
  name: prometheus
data:
  {{- range $name, $text := .Values.rules }}
  {{ $name }}.rules: {{ $text | quote }}
  {{- end }}
  prometheus.yml: |
    global:
      scrape_interval: {{ .Values.interval }}
      evaluation_interval: {{ .Values.interval }}
    rule_files: [/etc/prometheus/rules.yml, "/etc/prometheus/*.rules"]
    alerting:
      alertmanagers:
        - kubernetes_sd_configs:
            - role: pod
              namespaces: {names: [{{ .Release.Namespace }}]}
          relabel_configs:
            - source_labels: [__meta_kubernetes_pod_label_app]
              regex: alertmanager
              action: keep
    scrape_configs:
      - job_name: apiserver
        scheme: https
        kubernetes_sd_configs:
          - role: endpoints
            namespaces: {names: [default]}
        relabel_configs:
          - source_labels: [__meta_kubernetes_service_name, __meta_kubernetes_endpoint_port_name]
            regex: kubernetes;https
            action: keep
        authorization: {credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
        tls_config: {ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt}
      - job_name: kubelet
        scheme: https
        kubernetes_sd_configs:
          - role: node
        authorization: {credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
        # The kubelets of kubeadm have certificates that they signed themselves.
        tls_config: {insecure_skip_verify: true}
      # Each port of a container with the name "metrics".
      - job_name: pods
        kubernetes_sd_configs:
          - role: pod
        relabel_configs:
          - source_labels: [__meta_kubernetes_pod_container_port_name]
            regex: metrics
            action: keep
          - source_labels: [__meta_kubernetes_namespace]
            target_label: namespace
          - source_labels: [__meta_kubernetes_pod_name]
            target_label: pod
          - source_labels: [__meta_kubernetes_pod_label_app]
            target_label: app
  rules.yml: |
    groups:
      - name: platform
        rules:
          - alert: Watchdog
            expr: vector(1)
            labels: {severity: none}
            annotations: {summary: This alert always fires. It shows that alerts arrive.}
          - alert: TargetDown
            expr: up == 0
            for: 5m
            labels: {severity: warning}
            annotations: {summary: "Prometheus cannot scrape {{ "{{ $labels.instance }}" }} of {{ "{{ $labels.job }}" }}"}

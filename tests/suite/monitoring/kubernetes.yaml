# Unit tests of the objectives of the API servers for `promtool test rules`.
rule_files:
  - ../../../bundles/monitoring/rules/kubernetes.yaml
evaluation_interval: 1m
tests:
  - name: after two hours, 2 % of the requests fail, which is 20 times the budget, and all are fast
    interval: 1m
    input_series:
      - series: apiserver_request_total{job="apiserver",verb="GET",code="200"}
        values: 0+98x300
      - series: apiserver_request_total{job="apiserver",verb="GET",code="500"}
        values: 0+0x120 0+2x180
      - series: apiserver_request_total{job="apiserver",verb="GET",code="404"}
        values: 0+2x120 240+0x180
      # Watches end with their connection, and do not count.
      - series: apiserver_request_total{job="apiserver",verb="WATCH",code="500"}
        values: 0+50x300
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver",verb="GET",scope="resource"}
        values: 0+100x300
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="GET",scope="resource",le="1"}
        values: 0+100x300
    alert_rule_test:
      - eval_time: 2h
        alertname: ApiServerErrorBudgetBurns
    promql_expr_test:
      - eval_time: 2h
        expr: slo:apiserver_requests_bad:ratio5m
        exp_samples:
          - labels: slo:apiserver_requests_bad:ratio5m{slo="availability"}
            value: 0
          - labels: slo:apiserver_requests_bad:ratio5m{slo="latency"}
            value: 0
      - eval_time: 4h
        expr: count by (severity, slo) (ALERTS{alertname="ApiServerErrorBudgetBurns",alertstate="firing"})
        exp_samples:
          - labels: '{severity="critical",slo="availability"}'
            value: 1
          - labels: '{severity="warning",slo="availability"}'
            value: 1

  - name: for seven hours, 10 % of the requests are too slow, each in its own way, which is 10 times the budget
    interval: 1m
    input_series:
      - series: apiserver_request_total{job="apiserver",verb="GET",code="200"}
        values: 0+400x500
      # 4 of 100 requests are too slow for one object, and all of them would be in time for a list.
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver",verb="GET",scope="resource"}
        values: 0+100x500
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="GET",scope="resource",le="1.0"}
        values: 0+96x500
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="GET",scope="resource",le="5.0"}
        values: 0+100x500
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver",verb="LIST",scope="namespace"}
        values: 0+100x500
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="LIST",scope="namespace",le="1.0"}
        values: 0+10x500
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="LIST",scope="namespace",le="5.0"}
        values: 0+90x500
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver",verb="LIST",scope="cluster"}
        values: 0+100x500
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="LIST",scope="cluster",le="30.0"}
        values: 0+88x500
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver",verb="PATCH",scope="resource"}
        values: 0+100x500
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver",verb="PATCH",scope="resource",le="1.0"}
        values: 0+86x500
      # A stream lasts as long as its client wants.
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver",verb="POST",scope="resource",subresource="exec"}
        values: 0+100x500
    alert_rule_test:
      - eval_time: 7h
        alertname: ApiServerErrorBudgetBurns
        exp_alerts:
          - exp_labels: { severity: critical, slo: latency }
            exp_annotations:
              summary: The API servers miss their objective
              description: 10% of the requests to the API are too slow. At this rate, the errors of 30 days are used up early.
              action: "`provision status` shows API servers and etcd. Then read `kubectl -n kube-system logs -l component=kube-apiserver`, and check the disks of the control planes."
          - exp_labels: { severity: warning, slo: latency }
            exp_annotations:
              summary: The API servers miss their objective
              description: 10% of the requests to the API are too slow. At this rate, the errors of 30 days are used up early.
              action: "`provision status` shows API servers and etcd. Then read `kubectl -n kube-system logs -l component=kube-apiserver`, and check the disks of the control planes."

  - name: for eight hours, 0.2 % of the requests fail, which is twice the budget and only a warning
    interval: 5m
    input_series:
      - series: apiserver_request_total{job="apiserver",verb="GET",code="200"}
        values: 0+998x100
      - series: apiserver_request_total{job="apiserver",verb="GET",code="503"}
        values: 0+2x100
    promql_expr_test:
      - eval_time: 8h
        expr: count by (severity, slo) (ALERTS{alertname="ApiServerErrorBudgetBurns",alertstate="firing"})
        exp_samples:
          - labels: '{severity="warning",slo="availability"}'
            value: 1
      - eval_time: 8h
        expr: round(slo:apiserver_error_budget_left:ratio30d, 0.01)
        exp_samples:
          - labels: '{slo="availability"}'
            value: -1

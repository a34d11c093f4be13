# Ordinary applications that a drain has to move as `kubectl drain` would. They begin on w2, except `spread`.
apiVersion: v1
kind: List
items:
# The periods that the operators of RabbitMQ and CloudNativePG set, on a pod that ends and starts in seconds.
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: queue}
  spec:
    selector: {matchLabels: {app: queue}}
    template:
      metadata: {labels: {app: queue, owner: shop}}
      spec:
        terminationGracePeriodSeconds: 604800
        containers:
        - &main {name: main, image: "docker.io/library/busybox:1.36", command: [/bin/sh, -c, "trap exit TERM; while sleep 1; do :; done"]}
        - <<: *main
          name: probed
          startupProbe: {exec: {command: [/bin/sleep, "0"]}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 1800}
# Only the leader is ready. A pod leads when no other one answers behind the Service.
- {apiVersion: v1, kind: Service, metadata: {name: leader}, spec: {selector: {app: leader}, ports: [{port: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: leader}
  spec:
    strategy: {rollingUpdate: {maxUnavailable: 1}}
    selector: {matchLabels: {app: leader}}
    template:
      metadata: {labels: {app: leader, owner: shop}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - <<: *main
          command:
          - /bin/sh
          - -c
          - |
            answers() { busybox timeout 5 busybox wget -q -O /dev/null "http://$LEADER_SERVICE_HOST:8080/hostname"; }
            while answers || { sleep 2; answers; }; do sleep 1; done
            exec busybox httpd -f -p 8080 -h /etc
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: spread}
  spec:
    replicas: 0
    selector: {matchLabels: {app: spread}}
    template:
      metadata: {labels: {app: spread, owner: shop}}
      spec:
        nodeSelector: {provision.lab/pool: workers}
        topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: spread}}}
        containers: [*main]
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: pinned}
  spec:
    selector: {matchLabels: {app: pinned}}
    template:
      metadata: {labels: {app: pinned, owner: shop}}
      spec: {nodeName: w2, containers: [*main]}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: tolerant}
  spec:
    selector: {matchLabels: {app: tolerant}}
    template:
      metadata: {labels: {app: tolerant, owner: shop}}
      spec:
        tolerations: [{operator: Exists}]
        affinity:
          nodeAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [w2]}]}}
        containers: [*main]
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: ask-first}
  spec:
    selector: {matchLabels: {app: ask-first}}
    template: {metadata: {labels: {app: ask-first, owner: shop}}, spec: {containers: [*main]}}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: ask-first}, spec: {maxUnavailable: 0, selector: {matchLabels: {app: ask-first}}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: pending}
  spec:
    selector: {matchLabels: {app: pending}}
    template:
      metadata: {labels: {app: pending, owner: shop}}
      spec: {containers: [{name: main, image: "docker.io/library/busybox:absent", imagePullPolicy: Never}]}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: pending}, spec: {minAvailable: 1, selector: {matchLabels: {app: pending}}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: share}
  spec:
    selector: {matchLabels: {app: share}}
    template: {metadata: {labels: {app: share, owner: shop}}, spec: {containers: [*main]}}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: share}, spec: {minAvailable: 80%, selector: {matchLabels: {app: share}}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: fixed}
  spec:
    selector: {matchLabels: {app: fixed}}
    template: {metadata: {labels: {app: fixed, owner: shop}}, spec: {containers: [*main]}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata: {name: ordinary}
  spec:
    matchConstraints:
      objectSelector: {matchLabels: {app: fixed}}
      resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods]}]
    validations: [{expression: object.metadata.labels == oldObject.metadata.labels, message: these labels are fixed}]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata: {name: ordinary}
  spec: {policyName: ordinary, validationActions: [Deny]}

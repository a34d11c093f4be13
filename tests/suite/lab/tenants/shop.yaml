# The applications of a tenant.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: quorum, namespace: shop}
spec:
  replicas: 3
  serviceName: quorum
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: quorum}}
  template:
    metadata: {labels: {app: quorum, owner: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      containers:
        - name: main
          image: docker.io/library/busybox:1.36
          command: [/bin/sleep, "99999"]
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: quorum, namespace: shop}
spec: {minAvailable: 2, selector: {matchLabels: {app: quorum}}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report, namespace: shop}
spec:
  schedule: "*/3 * * * *"
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      template:
        metadata: {labels: {owner: shop}}
        spec:
          restartPolicy: Never
          activeDeadlineSeconds: 120
          containers: [{name: main, image: "docker.io/library/busybox:1.36", command: [/bin/sleep, "1"]}]
---
# Its pod returns to the drained node.
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator, namespace: shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator, owner: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      nodeSelector: {kubernetes.io/hostname: "@node@"}
      containers: [{name: main, image: "docker.io/library/busybox:1.36", command: [/bin/sleep, "99999"]}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: broken, namespace: shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: broken}}
  template:
    metadata: {labels: {app: broken, owner: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: "docker.io/library/busybox:1.36", command: [/bin/missing]}]

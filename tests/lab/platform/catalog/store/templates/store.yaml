apiVersion: apps/v1
kind: Deployment
metadata: { name: store }
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: store }
  template:
    metadata:
      labels: { app: store }
    spec:
      terminationGracePeriodSeconds: 0
      tolerations: [{ operator: Exists }]
      containers:
        - name: store
          image: docker.io/library/busybox:1.36
          command: [{{ .Values.shell | quote }}, -c, exec busybox sleep 100000]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: refuse
  annotations: { helm.sh/hook: pre-delete }
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      tolerations: [{ operator: Exists }]
      containers:
        - { name: refuse, image: "docker.io/library/busybox:1.36", command: [/bin/sh, -c, exit 1] }

# Applications without a disruption budget, like those of the watcher: a new pod needs longer than an old one still answers.
apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: single}
  spec:
    replicas: 1
    selector: {matchLabels: {app: single}}
    template:
      metadata: {labels: {app: single}}
      spec: &pod
        terminationGracePeriodSeconds: 9
        containers:
        - name: web
          image: docker.io/library/busybox:1.36
          imagePullPolicy: Never
          command: ["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /etc"]
          readinessProbe: {tcpSocket: {port: 8080}, initialDelaySeconds: 12, periodSeconds: 3, timeoutSeconds: 10}
          lifecycle: {preStop: {exec: {command: ["/bin/sleep", "8"]}}}
- apiVersion: v1
  kind: Service
  metadata: {name: single}
  spec: {type: NodePort, selector: {app: single}, ports: [{port: 80, targetPort: 8080, nodePort: 30081}]}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: pair}
  spec:
    replicas: 2
    selector: {matchLabels: {app: pair}}
    template:
      metadata: {labels: {app: pair}}
      spec: *pod
- apiVersion: v1
  kind: Service
  metadata: {name: pair}
  spec: {type: NodePort, selector: {app: pair}, ports: [{port: 80, targetPort: 8080, nodePort: 30082}]}

# A server on every node. The file names no namespace, and the nodes must pull the image of its first container.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      initContainers:
      - {name: pulled, image: "docker.io/library/haproxy:2.6", command: [haproxy, -v]}
      containers:
      - name: web
        image: docker.io/library/busybox:1.36
        command: ["/bin/sh", "-c", "busybox seq 200000 >/served/large && exec busybox httpd -f -p 8080 -h /served"]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
        volumeMounts: [{name: served, mountPath: /served}]
      volumes: [{name: served, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  ipFamilyPolicy: RequireDualStack
  selector: {app: web}
  ports: [{port: 8080}]

# A webhook that admits every pod of the namespace shop.
apiVersion: v1
kind: Secret
metadata: {name: webhook}
data: {server.pem: "@server@"}
stringData:
  haproxy.cfg: |
    global
      maxconn 100
    frontend webhook
      mode http
      timeout client 10s
      bind :8443 ssl crt /webhook/server.pem
      option http-buffer-request
      http-request set-var(txn.uid) req.body,json_query('$.request.uid')
      http-request return status 200 content-type application/json lf-string '{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{"uid":"%[var(txn.uid)]","allowed":true}}'
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: webhook}
spec:
  replicas: 2
  selector: {matchLabels: {app: webhook}}
  template:
    metadata: {labels: {app: webhook}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: webhook, secret: {secretName: webhook}}]
      containers:
        - name: main
          image: "@image@"
          command: [haproxy, -f, /webhook/haproxy.cfg]
          volumeMounts: [{name: webhook, mountPath: /webhook}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: webhook}
spec: {minAvailable: 1, selector: {matchLabels: {app: webhook}}}
---
apiVersion: v1
kind: Service
metadata: {name: webhook}
spec: {selector: {app: webhook}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: working}
webhooks:
  - name: working.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 5
    clientConfig: {service: {name: webhook, namespace: default}, caBundle: "@ca@"}
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]

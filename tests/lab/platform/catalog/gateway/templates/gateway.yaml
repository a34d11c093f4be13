apiVersion: v1
kind: Secret
metadata: { name: generated }
data:
  key: {{ dig "data" "key" (randAlphaNum 16 | b64enc) (lookup "v1" "Secret" .Release.Namespace "generated") }}
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: gateway }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: gateway }
rules:
  - apiGroups: ["", discovery.k8s.io, networking.k8s.io]
    resources: [services, secrets, nodes, namespaces, configmaps, endpointslices, ingresses, ingressclasses]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: gateway }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: gateway }
subjects: [{ kind: ServiceAccount, name: gateway, namespace: {{ .Release.Namespace }} }]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: { name: gateway }
spec: { controller: traefik.io/ingress-controller }
---
apiVersion: v1
kind: Service
metadata: { name: gateway }
spec:
  selector: { app: gateway }
  ports: [{ name: websecure, port: 443, targetPort: 8443 }, { name: metrics, port: 8080 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: gateway }
spec:
  minReadySeconds: 1
  selector:
    matchLabels: { app: gateway }
  template:
    metadata:
      labels: { app: gateway }
    spec:
      serviceAccountName: gateway
      terminationGracePeriodSeconds: 1
      securityContext: { runAsNonRoot: true, runAsUser: 65534, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: traefik
          image: {{ .Values.image }}
          args:
            - --log.level={{ .Values.level }}
            - --global.checknewversion=false
            - --entrypoints.websecure.address=:8443
            - --entrypoints.websecure.http.tls=true
            - --providers.kubernetesingress
            - --metrics.prometheus
            - --ping
          ports: [{ name: metrics, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /ping, port: metrics }, periodSeconds: 1 }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }

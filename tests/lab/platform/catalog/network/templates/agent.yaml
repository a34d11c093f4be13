apiVersion: v1
kind: ServiceAccount
metadata: { name: agent }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: network-agent }
rules:
  - { apiGroups: ["", networking.k8s.io], resources: [nodes, pods, networkpolicies], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: network-agent }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: network-agent }
subjects:
  - { kind: ServiceAccount, name: agent, namespace: {{ .Release.Namespace }} }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: agent }
data:
  agent.sh: {{ .Files.Get "agent.sh" | quote }}
  state.tpl: {{ .Files.Get "state.tpl" | quote }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: agent }
spec:
  selector:
    matchLabels: { app: agent }
  template:
    metadata:
      labels: { app: agent }
    spec:
      serviceAccountName: agent
      hostNetwork: true
      hostPID: true
      terminationGracePeriodSeconds: 0
      tolerations: [{ operator: Exists }]
      containers:
        - name: agent
          image: docker.io/library/busybox:1.36
          command: [/bin/sh, /agent/agent.sh]
          securityContext: { privileged: true }
          env:
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: SERVER, value: {{ .Values.server | quote }} }
            - { name: ENFORCE, value: {{ .Values.enforce | quote }} }
          readinessProbe:
            exec: { command: [/bin/sh, -c, test -e /tmp/ready] }
            periodSeconds: 3
            timeoutSeconds: 10
          volumeMounts:
            - { name: agent, mountPath: /agent }
            - { name: host, mountPath: /host }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: agent, configMap: { name: agent } }
        - { name: host, hostPath: { path: / } }
        - { name: tmp, emptyDir: {} }

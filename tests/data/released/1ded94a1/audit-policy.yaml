# Written by provision: which requests the API server records, and how much of each. The first rule that matches applies.
# Secrets, ConfigMaps and tokens are never recorded with their content.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: ["RequestReceived"]
rules:
# Who read or changed Secrets and created tokens, also nodes and controllers.
- level: Metadata
  resources: [{group: "", resources: ["secrets", "serviceaccounts/token"]}, {group: "authentication.k8s.io", resources: ["tokenreviews"]}]
# What the components of the cluster repeat all the time.
- level: None
  users: ["system:kube-proxy"]
  verbs: ["watch"]
  resources: [{group: "", resources: ["endpoints", "services", "nodes"]}, {group: "discovery.k8s.io", resources: ["endpointslices"]}]
- level: None
  userGroups: ["system:nodes", "system:serviceaccounts:kube-system"]
  verbs: ["get", "list", "watch"]
- level: None
  users: ["system:kube-controller-manager", "system:kube-scheduler", "system:apiserver"]
  verbs: ["get", "list", "watch"]
- level: None
  resources: [{group: "coordination.k8s.io", resources: ["leases"]}]
- level: None
  resources: [{group: "", resources: ["events"]}, {group: "events.k8s.io", resources: ["events"]}]
- level: None
  nonResourceURLs: ["/healthz*", "/livez*", "/readyz*", "/version", "/openapi*", "/metrics"]
# Who used consoles and proxies of pods, and settings, without the content.
- level: Metadata
  resources:
  - {group: "", resources: ["configmaps", "pods/exec", "pods/attach", "pods/portforward", "pods/proxy", "services/proxy", "nodes/proxy"]}
  - {group: "certificates.k8s.io", resources: ["certificatesigningrequests"]}
# Changes of permissions, with the objects before and after.
- level: RequestResponse
  verbs: ["create", "update", "patch", "delete", "deletecollection"]
  resources: [{group: "rbac.authorization.k8s.io"}, {group: "admissionregistration.k8s.io"}]
# Other changes of built-in objects, with the request.
- level: Request
  verbs: ["create", "update", "patch", "delete", "deletecollection"]
  resources: [{group: ""}, {group: "apps"}, {group: "batch"}, {group: "networking.k8s.io"}, {group: "policy"}, {group: "storage.k8s.io"}]
# Everything else: who did what and when.
- level: Metadata

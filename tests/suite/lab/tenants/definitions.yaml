# A resource of an operator, and two policies for the namespace fates.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: machines.lab.example.org}
spec:
  group: lab.example.org
  scope: Namespaced
  names: {kind: Machine, plural: machines}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
---
apiVersion: v1
kind: Namespace
metadata: {name: fates, labels: {pod-security.kubernetes.io/enforce: privileged}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: fates}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods, pods/eviction]}]
  validations:
    # An operator denies the eviction with another code than 429, and then moves the pod itself.
    - {expression: "request.kind.kind != 'Eviction' || request.name != 'kafka-0'", reason: Forbidden, message: its operator moves this pod}
    # The members of a set need their ordinal and their creator.
    - expression: >-
        request.kind.kind != 'Pod' || !object.metadata.name.startsWith('model') ||
        object.metadata.name.matches('^model-[01]$') && request.userInfo.username.endsWith(':statefulset-controller')
      reason: Forbidden
      message: this is no member of the set
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: fates}
spec:
  policyName: fates
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: fates}}}

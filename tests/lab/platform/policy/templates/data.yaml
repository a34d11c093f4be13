# Objects with data, which the plan of a removal has to name. No pod uses them.
apiVersion: v1
kind: Secret
metadata:
  name: decisions
  annotations:
    helm.sh/resource-policy: keep
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rules.policy.example
spec:
  group: policy.example
  scope: Namespaced
  names: { kind: Rule, plural: rules }
  versions:
    - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }

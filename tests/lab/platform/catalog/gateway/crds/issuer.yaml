apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: issuers.gateway.example }
spec:
  group: gateway.example
  scope: Namespaced
  names: { kind: Issuer, plural: issuers }
  versions:
    - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, description: current, x-kubernetes-preserve-unknown-fields: true } } }

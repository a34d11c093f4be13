apiVersion: apps/v1
kind: Deployment
metadata: {name: rare, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: rare}}
  template:
    metadata: {labels: {app: rare, owner: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: "registry.example/shop/rare:1", command: [/bin/sleep, "99999"]}]

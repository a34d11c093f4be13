apiVersion: apps/v1
kind: Deployment
metadata: { name: instance }
spec:
  selector:
    matchLabels: { app: instance }
  template:
    metadata:
      labels: { app: instance }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - { name: instance, image: "docker.io/library/busybox:1.36", command: [/bin/sh, -c, exec busybox sleep 100000] }
---
# The lab has no image with kubectl, so the operator uses that of a control plane.
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: operator }
spec:
  selector:
    matchLabels: { app: operator }
  template:
    metadata:
      labels: { app: operator }
    spec:
      terminationGracePeriodSeconds: 0
      hostNetwork: true
      nodeSelector: { kubernetes.io/hostname: cp1 }
      tolerations: [{ operator: Exists }]
      volumes: [{ name: host, hostPath: { path: / } }]
      containers:
        - name: operator
          image: docker.io/library/busybox:1.36
          volumeMounts: [{ name: host, mountPath: /host, readOnly: true }]
          command:
            - /bin/sh
            - -c
            - |
              k() { busybox chroot /host /usr/local/bin/kubectl --kubeconfig /etc/kubernetes/admin.conf -n replicas "$@"; }
              while busybox sleep 4; do
                  k -n provision-verify label configmap wish seen=yes 2>/dev/null
                  case $(k get node w1 -o 'jsonpath=={.spec.unschedulable}') in
                      =true) k delete poddisruptionbudget instance-w1 --ignore-not-found ;;
                      =) k create poddisruptionbudget instance-w1 --selector app=instance --min-available 1 2>/dev/null ;;
                  esac
              done

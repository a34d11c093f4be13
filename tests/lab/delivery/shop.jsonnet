// The application that Argo CD deploys. It serves page.txt, and only to the pods with the label app=friend.
local selector = { matchLabels: { app: 'web' } };
local object(apiVersion, kind, spec) = { apiVersion: apiVersion, kind: kind, metadata: { name: 'web' }, spec: spec };

local server = {
  name: 'web',
  image: std.extVar('image'),
  command: ['sh', '-c', 'echo "$PAGE" >/dev/shm/index.html && exec httpd -f -p 8080 -h /dev/shm'],
  env: [{ name: 'PAGE', value: importstr 'page.txt' }],
  readinessProbe: { httpGet: { port: 8080 }, periodSeconds: 3, timeoutSeconds: 3 },
  resources: { requests: { cpu: '100m', memory: '8Mi' }, limits: { memory: '64Mi' } },
  securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
};

[
  object('apps/v1', 'Deployment', {
    replicas: 2,
    selector: selector,
    template: {
      metadata: { labels: { app: 'web', owner: 'shop', team: 'shop' } },
      spec: {
        // httpd ignores SIGTERM, so it serves until every node has removed it from the Service.
        terminationGracePeriodSeconds: 15,
        securityContext: { runAsNonRoot: true, runAsUser: 100, seccompProfile: { type: 'RuntimeDefault' } },
        containers: [server],
      },
    },
  }),
  object('v1', 'Service', { selector: selector.matchLabels, ports: [{ port: 80, targetPort: 8080 }] }),
  object('policy/v1', 'PodDisruptionBudget', { selector: selector, minAvailable: 1 }),
  object('networking.k8s.io/v1', 'NetworkPolicy', {
    podSelector: selector,
    ingress: [{ from: [{ podSelector: { matchLabels: { app: 'friend' } } }] }],
  }),
]

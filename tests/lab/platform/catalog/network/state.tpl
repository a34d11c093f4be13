{{- /* The nodes, and rules for nft. It knows policies for whole namespaces that allow connections to ipBlocks and to pods by `k8s-app`. */}}
{{- range .items}}{{if eq .kind "Node"}}{{if .spec.podCIDR}}
node {{.metadata.name}} {{.spec.podCIDR}} {{(index .status.addresses 0).address}}
{{- end}}{{end}}{{end}}
{{- range $policy := .items}}{{if eq .kind "NetworkPolicy"}}
{{- range $.items}}{{if eq .kind "Pod"}}{{if and .status.podIP (eq .metadata.namespace $policy.metadata.namespace)}}
{{- $ip := .status.podIP}}
{{- range $rule := $policy.spec.egress}}{{range .to}}{{with $block := .ipBlock}}{{range $rule.ports}}
allow ip saddr {{$ip}} ip daddr {{$block.cidr}} tcp dport {{.port}} accept
{{- end}}{{end}}{{end}}{{end}}
{{- range $rule := $policy.spec.egress}}{{range .to}}{{with $peer := .podSelector}}{{range $pod := $.items}}
{{- if eq .kind "Pod"}}{{if and .status.podIP .metadata.labels}}
{{- if eq (print (index .metadata.labels "k8s-app")) (index $peer.matchLabels "k8s-app")}}{{range $rule.ports}}
allow ip saddr {{$ip}} ip daddr {{$pod.status.podIP}} {{if eq .protocol "UDP"}}udp{{else}}tcp{{end}} dport {{.port}} accept
{{- end}}{{end}}{{end}}{{end}}{{end}}{{end}}{{end}}{{end}}
{{- range $policy.spec.policyTypes}}
deny ip {{if eq . "Ingress"}}daddr{{else}}saddr{{end}} {{$ip}} drop
{{- end}}
{{- end}}{{end}}{{end}}
{{- end}}{{end}}

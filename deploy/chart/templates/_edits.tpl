{{- /* These templates change an object of deploy/kubernetes by the values, and print nothing. */ -}}

{{- define "starling.edit" }}
{{- $id := printf "%s/%s" .object.kind .object.metadata.name }}
{{- if eq .object.kind "ServiceAccount" }}
{{- with .values.imagePullSecrets }}{{ $_ := set $.object "imagePullSecrets" . }}{{ end }}
{{- else if eq $id "Service/starling" }}{{ include "starling.service" . }}
{{- else if eq $id "StatefulSet/starling" }}{{ include "starling.peer" . }}
{{- else if eq $id "Deployment/starling-names" }}{{ include "starling.names" . }}
{{- else if eq $id "DaemonSet/starling-node" }}{{ include "starling.nodeAgent" . }}
{{- else if eq $id "Role/starling-dns" }}{{ include "starling.dnsRole" . }}
{{- else if eq .object.kind "ValidatingAdmissionPolicy" }}{{ include "starling.policy" . }}
{{- end }}
{{- end }}

{{- define "starling.service" }}
{{- $service := .values.peer.service }}
{{- $_ := set .object.spec "type" $service.type }}
{{- if eq $service.type "ClusterIP" }}{{ $_ := unset .object.spec "externalTrafficPolicy" }}{{ end }}
{{- if .cluster.hasOwnAddresses }}{{ $_ := set .object.spec "selector" (dict "statefulset.kubernetes.io/pod-name" "starling-0") }}{{ end }}
{{- with $service.loadBalancerClass }}{{ $_ := set $.object.spec "loadBalancerClass" . }}{{ end }}
{{- with $service.annotations }}{{ $_ := set $.object.metadata "annotations" (mergeOverwrite ($.object.metadata.annotations | default dict) .) }}{{ end }}
{{- if eq ($service.protocols | default "both") "tcp" }}
{{- range .object.spec.ports }}{{ if eq .protocol "TCP" }}{{ $_ := set $.object.spec "ports" (list .) }}{{ end }}{{ end }}
{{- end }}
{{- end }}

{{- define "starling.peer" }}
{{- include "starling.pod" (dict "template" .object.spec.template "values" .values.peer "images" .images) }}
{{- include "starling.addPlacement" (dict "pod" .object.spec.template.spec "affinity" .values.peer.affinity "tolerations" .values.peer.tolerations) }}
{{- $peer := index .object.spec.template.spec.containers 0 }}
{{- $_ := set $peer "resources" (mergeOverwrite $peer.resources .values.peer.resources) }}
{{- /* One entry for each name: the API server refuses two. */}}
{{- $options := .options }}
{{- $env := list }}
{{- range $peer.env }}
{{- if eq .name "STARLING_KUBERNETES_GATEWAY_IMAGE" }}{{ $_ := set . "value" $.images.starling }}{{ end }}
{{- if eq .name "STARLING_KUBERNETES_GATEWAY_NODE_IMAGE" }}{{ $_ := set . "value" (index $.images "starling-node") }}{{ end }}
{{- if not (or (hasKey $options .name) (and $.values.peer.waitForToken (eq .name "STARLING_JOIN_TOKEN"))) }}{{ $env = append $env . }}{{ end }}
{{- end }}
{{- if .values.peer.waitForToken }}{{ $env = append $env (dict "name" "STARLING_JOIN_TOKEN_FILE" "value" "/etc/starling-join/token") }}{{ end }}
{{- range $name, $value := $options }}{{ $env = append $env (dict "name" $name "value" $value) }}{{ end }}
{{- $_ := set $peer "env" $env }}
{{- if .cluster.hasVolumes }}
{{- $claim := (index .object.spec.volumeClaimTemplates 0).spec }}
{{- $_ := set $claim.resources.requests "storage" .values.peer.storage.size }}
{{- with .values.peer.storage.className }}{{ $_ := set $claim "storageClassName" . }}{{ end }}
{{- else }}
{{- $_ := unset .object.spec "volumeClaimTemplates" }}
{{- $_ := set .object.spec.template.spec "volumes" (list (dict "name" "data" "emptyDir" dict)) }}
{{- end }}
{{- /* The volume is optional, because a peer that has joined has to start without the Secret. */}}
{{- if .values.peer.waitForToken }}
{{- $pod := .object.spec.template.spec }}
{{- $_ := set $pod "volumes" (append ($pod.volumes | default list) (dict "name" "join" "secret" (dict "secretName" "starling-join" "optional" true))) }}
{{- $_ := set $peer "volumeMounts" (append $peer.volumeMounts (dict "name" "join" "mountPath" "/etc/starling-join" "readOnly" true)) }}
{{- end }}
{{- end }}

{{- /* The standby name server runs on the peers' nodes. Their rules about other Pods could leave it no node. */}}
{{- define "starling.names" }}
{{- $peer := .values.peer }}
{{- include "starling.pod" (dict "template" .object.spec.template "values" (pick $peer "nodeSelector") "images" .images) }}
{{- include "starling.addPlacement" (dict "pod" .object.spec.template.spec "affinity" (pick ($peer.affinity | default dict) "nodeAffinity") "tolerations" $peer.tolerations) }}
{{- end }}

{{- define "starling.nodeAgent" }}
{{- include "starling.pod" (dict "template" .object.spec.template "values" .values.nodeAgent "images" .images) }}
{{- include "starling.addPlacement" (dict "pod" .object.spec.template.spec "affinity" .values.nodeAgent.affinity) }}
{{- /* The agent tolerates every taint, so a list can only narrow that by replacing it. It has to start on a node with the startup taint. */}}
{{- $startup := dict "key" "startup-taint.cluster-autoscaler.kubernetes.io/starling" "operator" "Exists" }}
{{- with .values.nodeAgent.tolerations }}{{ $_ := set $.object.spec.template.spec "tolerations" (append . $startup | uniq) }}{{ end }}
{{- range .object.spec.template.spec.containers }}
{{- $own := ternary $.values.nodeAgent.feedResources $.values.nodeAgent.resources (eq .name "feed") }}
{{- $_ := set . "resources" (mergeOverwrite .resources $own) }}
{{- end }}
{{- $cni := .values.nodeAgent.cni | default dict }}
{{- with $cni.confFolder }}{{ include "starling.cniFolder" (dict "pod" $.object.spec.template.spec "name" "conf" "path" .) }}{{ end }}
{{- /* The manifest mounts the parent of the default folder, because the kubelet cannot create it on a read-only path. */}}
{{- with without (list $cni.binFolder) "/opt/cni/bin" | first }}{{ include "starling.cniFolder" (dict "pod" $.object.spec.template.spec "name" "bin" "path" .) }}{{ end }}
{{- if eq (toString $cni.enabled) "false" }}{{ include "starling.withoutCNI" .object.spec.template }}{{ end }}
{{- if .values.nodeAgent.udpGROForwarding }}
{{- $_ := set (index .object.spec.template.spec.containers 0) "env" (list (dict "name" "STARLING_UDP_GRO_FORWARDING" "value" "true")) }}
{{- end }}
{{- end }}

{{- /* The label tells the peers that slices cannot have overlay pod. */}}
{{- define "starling.withoutCNI" }}
{{- $_ := set .metadata.labels "starling.dev/cni-plugin" "false" }}
{{- $agent := index .spec.containers 0 }}
{{- $_ := set $agent "command" (slice $agent.command 0 1) }}
{{- range $key, $owner := dict "volumeMounts" $agent "volumes" .spec }}
{{- $kept := list }}
{{- range get $owner $key }}{{ if not (has .name (list "conf" "bin")) }}{{ $kept = append $kept . }}{{ end }}{{ end }}
{{- $_ := set $owner $key $kept }}
{{- end }}
{{- end }}

{{- /* The agent sees a folder under the node's path, so that its messages name the right one. */}}
{{- define "starling.cniFolder" }}
{{- $agent := index .pod.containers 0 }}
{{- $command := list }}
{{- range $agent.command }}
{{- $command = append $command (eq (last $command | toString) (printf "--cni-%s" $.name) | ternary $.path .) }}
{{- end }}
{{- $_ := set $agent "command" $command }}
{{- range $agent.volumeMounts }}{{ if eq .name $.name }}{{ $_ := set . "mountPath" $.path }}{{ end }}{{ end }}
{{- range .pod.volumes }}{{ if eq .name $.name }}{{ $_ := set .hostPath "path" $.path }}{{ end }}{{ end }}
{{- end }}

{{- /* The peer may edit the ConfigMaps that its option names. */}}
{{- define "starling.dnsRole" }}
{{- $names := get .options "STARLING_KUBERNETES_DNS_CONFIG_MAPS" | nospace | splitList "," | compact }}
{{- range .object.rules }}
{{- if and (has "configmaps" .resources) .resourceNames }}{{ $_ := set . "resourceNames" (concat .resourceNames $names | uniq) }}{{ end }}
{{- end }}
{{- end }}

{{- /* Gateways may run these images and no others. Webhooks may add the allowed annotations to the peer's objects. */}}
{{- define "starling.policy" }}
{{- range .object.spec.variables }}
{{- if and (eq .name "allowedKeys") $.values.allowedAnnotations }}
{{- $_ := set . "expression" (concat (fromJsonArray .expression) $.values.allowedAnnotations | uniq | toJson) }}
{{- end }}
{{- if eq .name "image" }}{{ $_ := set . "expression" (squote $.images.starling) }}{{ end }}
{{- if eq .name "nodeImage" }}{{ $_ := set . "expression" (squote (index $.images "starling-node")) }}{{ end }}
{{- end }}
{{- end }}

{{- define "starling.pod" }}
{{- $pod := .template.spec }}
{{- range $pod.containers }}{{ $_ := set . "image" (index $.images .image) }}{{ end }}
{{- with .values.nodeSelector }}{{ $_ := set $pod "nodeSelector" (mergeOverwrite $pod.nodeSelector .) }}{{ end }}
{{- with .values.podAnnotations }}{{ $_ := set $.template.metadata "annotations" (mergeOverwrite ($.template.metadata.annotations | default dict) .) }}{{ end }}
{{- end }}

{{- /* Adds tolerations and rules of affinity to those of a Pod. */}}
{{- define "starling.addPlacement" }}
{{- with .tolerations }}{{ $_ := set $.pod "tolerations" (concat ($.pod.tolerations | default list) . | uniq) }}{{ end }}
{{- range $kind, $rules := .affinity }}
{{- $affinity := $.pod.affinity | default dict }}
{{- $merged := get $affinity $kind | default dict }}
{{- range $when, $added := deepCopy ($rules | default dict) }}
{{- $own := get $merged $when }}
{{- if and $own (kindIs "slice" $added) }}{{ $added = concat $own $added }}
{{- else if and $own $added }}
{{- /* A node has to match one term, with all of its expressions. The manifests have a single term. */}}
{{- range $added.nodeSelectorTerms }}
{{- $_ := set . "matchExpressions" (concat (first $own.nodeSelectorTerms).matchExpressions (.matchExpressions | default list)) }}
{{- end }}
{{- end }}
{{- with $added }}{{ $_ := set $merged $when . }}{{ end }}
{{- end }}
{{- $_ := set $.pod "affinity" (set $affinity $kind $merged) }}
{{- end }}
{{- end }}

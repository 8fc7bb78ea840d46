{{- /*
The objects are those of deploy/kubernetes: this template reads the copies that deploy/sync-chart makes, and puts the values in.
*/ -}}
{{- $values := .Values }}
{{- $options := include "starling.options" .Values | fromJson }}
{{- $cluster := dict "hasVolumes" (include "starling.hasVolumes" .) "hasOwnAddresses" (include "starling.hasOwnAddresses" .) }}
{{- if and $cluster.hasOwnAddresses .Values.peer.service.followAddress }}
{{- fail "peer.service.followAddress cannot be set while STARLING_ADVERTISE gives each peer an address of its own" }}
{{- end }}
{{- $kustomization := .Files.Get "manifests/kustomization.yaml" | fromYaml }}
{{- $images := dict }}
{{- range $kustomization.images }}
{{- $own := ternary $values.image $values.nodeImage (eq .name "starling") }}
{{- $_ := set $images .name (printf "%s:%s" ($own.repository | default .newName) ($own.tag | default .newTag)) }}
{{- end }}
{{- $omitted := list }}
{{- if eq (get $options "STARLING_KUBERNETES_DATA_PATH") "gateways" }}{{ $omitted = append $omitted "DaemonSet" }}{{ end }}
{{- if eq (toString .Values.priorityQuota) "false" }}{{ $omitted = append $omitted "ResourceQuota" }}{{ end }}
{{- if eq (toString .Values.networkPolicy) "false" }}{{ $omitted = append $omitted "NetworkPolicy" }}{{ end }}
{{- range $file := $kustomization.resources }}
{{- if not (or (eq $file "namespace.yaml") (hasPrefix "crds/" $file)) }}
{{- $text := $.Files.Get (print "manifests/" $file) | required (printf "the chart lacks %s: run deploy/sync-chart" $file) }}
{{- range $document := regexSplit "(?m)^---$" (replace "starling-system" $.Release.Namespace $text) -1 }}
{{- $object := fromYaml $document }}
{{- if not (has $object.kind $omitted) }}
{{- include "starling.edit" (dict "object" $object "values" $values "options" $options "images" $images "cluster" $cluster) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

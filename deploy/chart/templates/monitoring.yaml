{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: starling, namespace: {{ .Release.Namespace | quote }}, labels: {{ toJson $monitoring.labels }}}
spec:
  selector:
    matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [peer, gateway]}]
  # The metrics have labels `namespace` and `service` of their own.
  podMetricsEndpoints: [{port: metrics, honorLabels: true}]
{{- end }}
{{- if $monitoring.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: starling, namespace: {{ .Release.Namespace | quote }}, labels: {{ toJson $monitoring.labels }}}
spec: {{- .Files.Get "observability/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: starling-dashboards
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson (merge (dict "grafana_dashboard" "1") $monitoring.labels) }}
data: {{- (.Files.Glob "observability/*.json").AsConfig | nindent 2 }}
{{- end }}

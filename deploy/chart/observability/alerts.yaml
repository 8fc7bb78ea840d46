# Prometheus rules. The chart installs them with monitoring.prometheusRule=true.
#
# A Kubernetes cluster has two peers, and its gateways report the same tunnels again. So that one fault is one alert,
# `label_replace(..., "instance", "", "pod", ".+")` drops the address of a Pod. A host keeps its own.
groups:
  - name: starling
    rules:
      # A Pod that is gone has no target, and its successor has another address.
      - alert: StarlingPeerDown
        expr: |
          (up{pod=""} == 0 and on (job, instance) last_over_time(starling_slices[1d]))
          or (
            group by (job, cluster, namespace) (last_over_time(starling_slices{pod!=""}[1d]))
            unless group by (job, cluster, namespace) (starling_slices)
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus can scrape no peer at {{ or $labels.instance $labels.job }}."
          description: "Run `starling doctor` at another peer. See docs/reference/doctor.md#peerunreachable"
      - alert: StarlingPeerDegraded
        expr: 0 < max by (cluster) (starling_cluster_peers_up) < max by (cluster) (starling_cluster_peers)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has lost a peer. Traffic is not affected."
          description: "Run `starling doctor`. See docs/reference/doctor.md#peerdegraded"
      - alert: StarlingClusterDown
        expr: min by (cluster) (max without (pod) (label_replace(starling_cluster_up, "instance", "", "pod", ".+"))) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No peer of cluster {{ $labels.cluster }} is heard."
          description: "Run `starling doctor`. See docs/reference/doctor.md#peerunreachable"
      # Only a peer has the tunnels of all its gateways.
      - alert: StarlingTunnelDown
        expr: |
          min without (pod) (label_replace(
            max without (gateway, replica) (starling_tunnel_up and on (job, instance) starling_slices),
            "instance", "", "pod", ".+")) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Slice {{ $labels.slice }} has no tunnel to {{ $labels.cluster }}."
          description: "Run `starling doctor`. See docs/reference/doctor.md#tunneldown"
      - alert: StarlingTunnelLossy
        expr: |
          max without (pod, container) (label_replace(
            starling_tunnel_loss_ratio > 0.05 and starling_tunnel_up == 1, "instance", "", "pod", ".+"))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The tunnel to {{ $labels.cluster }} loses packets."
          description: "Compare `starling top` with the capacity of the link. See docs/reference/doctor.md#tunnels"
      # A peer renews a certificate rotation.overlap and rotation.grace before it expires. Lower the 540 s if their sum
      # is below 10m. If all slices have the default grace, raise it to 6 days.
      - alert: StarlingCertificateExpiring
        expr: |
          min without (pod, container) (label_replace(
            starling_tunnel_certificate_expiry_timestamp_seconds, "instance", "", "pod", ".+")) - time() < 540
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of slice {{ $labels.slice }} was not renewed."
          description: "Check that the peer of that gateway runs. See docs/reference/doctor.md#certificateinvalid"
      - alert: StarlingDoctorError
        expr: max without (pod) (label_replace(starling_findings{severity="error"}, "instance", "", "pod", ".+")) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }} in cluster {{ $labels.cluster }}."
          description: "`starling doctor` prints the fix. See docs/reference/doctor.md#{{ $labels.code | toLower }}"
      - alert: StarlingDoctorWarning
        expr: |
          max without (pod) (label_replace(
            starling_findings{severity="warning", code!="PeerDegraded"}, "instance", "", "pod", ".+")) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }} in cluster {{ $labels.cluster }}."
          description: "`starling doctor` prints the fix. See docs/reference/events.md, or docs/reference/doctor.md#{{ $labels.code | toLower }}"
      # Both peers of a cluster count the same connections, so the share is that of either. Intended denials do not page.
      - alert: StarlingConnectionsFailing
        expr: |
          (sum by (slice, namespace, service, from, to) (rate(starling_connections_total{service!="", outcome=~"refused|unanswered"}[3m]))
           - sum by (slice, namespace, service, from, to) (rate(starling_connections_denied_total[3m])))
          / sum by (slice, namespace, service, from, to) (rate(starling_connections_total[3m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the connections from {{ $labels.from }} to {{ $labels.namespace }}/{{ $labels.service }}{{ with $labels.to }} in {{ . }}{{ end }} fail."
          description: "`starling doctor` names the cause, and `starling flows --failed` the callers. See docs/reference/doctor.md#connectionsfailing"
      - alert: StarlingServiceFailedOver
        expr: max without (pod) (label_replace(starling_service_failed_over, "instance", "", "pod", ".+")) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.service }} has failed over to another cluster."
          description: "`starling explain` says why. After the recovery, `starling rebalance` brings open connections back. See docs/reference/routing.md#open-connections"
      - alert: StarlingChangeNotInForce
        expr: starling_change_pending_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A change is not in force at {{ $labels.instance }}."
          description: "Run `starling log` and `starling doctor`. See docs/reference/doctor.md#slicenotserved"
      - alert: StarlingSpreadShort
        expr: max by (slice, namespace, deployment) (starling_spread_stuck == 1 or starling_spread_ready_replicas < starling_spread_replicas)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The spread of {{ $labels.namespace }}/{{ $labels.deployment }} does not meet its total."
          description: "Run `starling explain spread/{{ $labels.namespace }}/{{ $labels.deployment }}`. See docs/reference/spread.md#states"
      - alert: StarlingClockOffset
        expr: min by (cluster) (abs(starling_cluster_clock_offset_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.cluster }} differs from the others."
          description: "`starling doctor` names the wrong clock. See docs/reference/doctor.md#clockoffset"
      - alert: StarlingEditConflict
        expr: max(starling_state_conflicts) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Two admins changed a field at the same time."
          description: "Run `starling conflicts`. See docs/reference/doctor.md#editconflict"
      - alert: StarlingTrustAlarm
        expr: starling_state_alarms_total > 0 unless starling_state_alarms_total == starling_state_alarms_total offset 1h
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "A key may be stolen."
          description: "Run `starling conflicts`. See docs/reference/doctor.md#trustalarm"

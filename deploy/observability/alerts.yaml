# Prometheus rules. The chart installs them with monitoring.prometheusRule=true.
groups:
  - name: starling
    rules:
      - alert: StarlingPeerDown
        expr: up == 0 and on (job, instance) last_over_time(starling_slices[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape the peer {{ $labels.instance }}."
          description: "Run `starling doctor` at another peer. See docs/doctor.md#peerunreachable"
      - alert: StarlingClusterDown
        expr: min by (cluster) (starling_cluster_up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No peer of cluster {{ $labels.cluster }} is heard."
          description: "Run `starling doctor`. See docs/doctor.md#peerunreachable"
      - alert: StarlingTunnelDown
        expr: max without (gateway, replica) (starling_tunnel_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Slice {{ $labels.slice }} has no tunnel to {{ $labels.cluster }}."
          description: "Run `starling doctor`. See docs/doctor.md#tunneldown"
      - alert: StarlingTunnelLossy
        expr: starling_tunnel_loss_ratio > 0.05 and starling_tunnel_up == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The tunnel to {{ $labels.cluster }} loses packets."
          description: "Compare `starling top` with the capacity of the link. See docs/doctor.md#tunnels"
      # A peer renews a certificate rotation.overlap before it expires. Lower the 540 s if yours is below 10m.
      - alert: StarlingCertificateExpiring
        expr: starling_tunnel_certificate_expiry_timestamp_seconds - time() < 540
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of slice {{ $labels.slice }} was not renewed."
          description: "Check that the peer of that gateway runs. See docs/doctor.md#certificateinvalid"
      - alert: StarlingDoctorError
        expr: starling_findings{severity="error"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }} in cluster {{ $labels.cluster }}."
          description: "`starling doctor` prints the cure. See docs/doctor.md#{{ $labels.code | toLower }}"
      - alert: StarlingDoctorWarning
        expr: starling_findings{severity="warning"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }} in cluster {{ $labels.cluster }}."
          description: "`starling doctor` prints the cure. See docs/doctor.md#{{ $labels.code | toLower }}"
      - alert: StarlingChangeNotInForce
        expr: starling_change_pending_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A change is not in force at {{ $labels.instance }}."
          description: "Run `starling log` and `starling doctor`. See docs/doctor.md#slicenotserved"
      - alert: StarlingClockOffset
        expr: min by (cluster) (abs(starling_cluster_clock_offset_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.cluster }} differs from the others."
          description: "`starling doctor` names the wrong clock. See docs/doctor.md#clockoffset"
      - alert: StarlingEditConflict
        expr: max(starling_state_conflicts) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Two admins changed a field at the same time."
          description: "Run `starling conflicts`. See docs/doctor.md#editconflict"
      - alert: StarlingTrustAlarm
        expr: starling_state_alarms_total > 0 unless starling_state_alarms_total == starling_state_alarms_total offset 1h
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "A key may be stolen."
          description: "Run `starling conflicts`. See docs/doctor.md#trustalarm"

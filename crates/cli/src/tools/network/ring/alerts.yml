# Alerts for rs2p nodes. After a change: promtool test rules alerts.test.yml
groups:
  - name: rs2p
    rules:
      - alert: Rs2pNoTargets
        expr: absent(up{job="rs2p"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus knows no rs2p node"
          description: "No target has the job name rs2p, so no alert reports a node that is down. Check the scrape configuration."

      - alert: Rs2pNodeDown
        expr: up{job="rs2p"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Start the node, or check that Prometheus can reach its --http address."

      - alert: Rs2pNotReady
        expr: rs2p_ready == 0 unless rs2p_store_failing == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot serve"
          description: "`rs2p health` on that node names the cause and a remedy."

      - alert: Rs2pStoreFailing
        expr: rs2p_store_failing == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot save its data"
          description: "Free or replace its disk. Do not restart the node first: it holds the unsaved changes in memory."

      - alert: Rs2pCertificateExpires
        # A short-lived certificate is only overdue in the last quarter of its lifetime.
        expr: >-
          (rs2p_http_certificate_expiry_seconds > 0) - time() < 7 * 86400
          unless rs2p_http_certificate_expiry_seconds - time() >= rs2p_http_certificate_lifetime_seconds / 4
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within a week"
          description: "Replace the files of --http-cert and --http-key. Under the systemd unit, then restart one node at a time."

      - alert: Rs2pRestarting
        expr: resets(rs2p_uptime_seconds[30m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: "Read its log, and check its memory limit."

      - alert: Rs2pIsolated
        expr: rs2p_isolated == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has lost all peers"
          description: "Its data can be stale, and its writes reach no other node. `rs2p doctor HOST:PORT` checks the way to a peer."

      - alert: Rs2pTooFewReplicas
        expr: 0 < rs2p_chord_replicas < rs2p_chord_replicas_wanted
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The range of {{ $labels.instance }} lacks replicas"
          description: "Start the missing members, or add new ones. `rs2p members` lists them."

      - alert: Rs2pOtherRing
        expr: rs2p_chord_other_rings > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has met another ring"
          description: "The rings exchange no data. `rs2p status` names the peer, the cause and a remedy."

      - alert: Rs2pReplicasDiffer
        expr: rs2p_sync_differing_peers > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps differing from a peer"
          description: "`rs2p status` names the peer, the cause and a remedy."

      - alert: Rs2pKeysWithheld
        expr: rs2p_sync_withheld_keys > 0 or rs2p_chord_withheld_keys > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} holds keys that the network may have deleted"
          description: "List them with `rs2p withheld`, then drop or offer them."

      - alert: Rs2pNearlyFull
        expr: |-
          rs2p_chord_fill_ratio > 0.9
          or rs2p_chord_bytes / rs2p_chord_max_bytes > 0.9
          or rs2p_sync_bytes / rs2p_sync_max_bytes > 0.9
          or rs2p_sync_keys / rs2p_sync_max_keys > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is over 90 % full"
          description: "A full node refuses writes. Delete keys, raise --max-bytes, --max-keys or --max-records, or add members to a ring."

      - alert: Rs2pClockWrong
        expr: rs2p_clock_offset_seconds != 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from those of its peers"
          description: "Leases and the order of writes depend on time. Synchronise the clock."

      - alert: Rs2pIncompatibleVersion
        expr: rs2p_incompatible_nodes > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses nodes of another version"
          description: "Finish the upgrade. `rs2p status` names the nodes and their versions."

      - alert: Rs2pLimitExceeded
        expr: rate(rs2p_limit_exceeded_total[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps refusing peers or their data: {{ $labels.limit }}"
          description: "Its log and `rs2p status` name the peer and a remedy."

      - alert: Rs2pCommandsFail
        expr: |-
          sum without (kind) (
            rate(rs2p_command_errors_total{kind=~"timeout|no_peers|unreachable|full|not_saved|incomplete"}[5m])
          )
          / sum without (command) (rate(rs2p_command_duration_seconds_count[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Over 5 % of the commands on {{ $labels.instance }} fail"
          description: "Errors of the caller do not count. Run `rs2p health` and `rs2p status` on that node."

      - alert: Rs2pCommandsSlow
        expr: histogram_quantile(0.99, rate(rs2p_command_duration_seconds_bucket{command=~"get|set|del"}[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "1 % of `{{ $labels.command }}` on {{ $labels.instance }} take over a second"
          description: "Check the disks of the replicas, and the network between them."

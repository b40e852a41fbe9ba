# Each alert fires for a node with its fault, and not for the node `good`.
rule_files:
  - alerts.yml

tests:
  - interval: 1m
    alert_rule_test:
      - alertname: Rs2pNoTargets
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p}
            exp_annotations:
              summary: "Prometheus knows no rs2p node"
              description: "No target has the job name rs2p, so no alert reports a node that is down. Check the scrape configuration."

  - interval: 1m
    input_series:
      - series: up{job="rs2p",instance="good"}
        values: 1x40
      - series: up{job="rs2p",instance="bad"}
        values: 0x40
    alert_rule_test:
      - alertname: Rs2pNodeDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad does not answer"
              description: "Start the node, or check that Prometheus can reach its --http address."
      - alertname: Rs2pNoTargets
        eval_time: 30m

  - interval: 1m
    input_series:
      - series: rs2p_ready{job="rs2p",instance="good"}
        values: 1 0 0 1x37
      - series: rs2p_ready{job="rs2p",instance="bad"}
        values: 0x40
    alert_rule_test:
      - alertname: Rs2pNotReady
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad cannot serve"
              description: "`rs2p health` on that node names the cause and a remedy."
      # A restart causes none.
      - alertname: Rs2pNotReady
        eval_time: 2m

  - interval: 1m
    input_series:
      - series: rs2p_store_failing{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_ready{job="rs2p",instance="good"}
        values: 1x40
      - series: rs2p_store_failing{job="rs2p",instance="bad"}
        values: 1x40
      - series: rs2p_ready{job="rs2p",instance="bad"}
        values: 0x40
    alert_rule_test:
      - alertname: Rs2pStoreFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad cannot save its data"
              description: "Free or replace its disk. Do not restart the node first: it holds the unsaved changes in memory."
      # One fault causes one alert.
      - alertname: Rs2pNotReady
        eval_time: 30m

  - interval: 1m
    input_series:
      - series: rs2p_uptime_seconds{job="rs2p",instance="good"}
        values: 600+60x9 5+60x30
      - series: rs2p_uptime_seconds{job="rs2p",instance="bad"}
        values: 5+60x4 5+60x4 5+60x4 5+60x4 5+60x4 5+60x4 5+60x4 5+60x4
    alert_rule_test:
      - alertname: Rs2pRestarting
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad keeps restarting"
              description: "Read its log, and check its memory limit."

  - interval: 1m
    input_series:
      - series: rs2p_isolated{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_isolated{job="rs2p",instance="bad"}
        values: 1x40
    alert_rule_test:
      - alertname: Rs2pIsolated
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad has lost all peers"
              description: "Its data can be stale, and its writes reach no other node. `rs2p doctor HOST:PORT` checks the way to a peer."

  - interval: 1m
    input_series:
      - series: rs2p_chord_replicas{job="rs2p",instance="good"}
        values: 3x40
      - series: rs2p_chord_replicas_wanted{job="rs2p",instance="good"}
        values: 3x40
      - series: rs2p_chord_replicas{job="rs2p",instance="bad"}
        values: 2x40
      - series: rs2p_chord_replicas_wanted{job="rs2p",instance="bad"}
        values: 3x40
    alert_rule_test:
      - alertname: Rs2pTooFewReplicas
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "The range of bad lacks replicas"
              description: "Start the missing members, or add new ones. `rs2p members` lists them."

  - interval: 1m
    input_series:
      - series: rs2p_chord_other_rings{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_chord_other_rings{job="rs2p",instance="bad"}
        values: 1x40
    alert_rule_test:
      - alertname: Rs2pOtherRing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad has met another ring"
              description: "The rings exchange no data. `rs2p status` names the peer, the cause and a remedy."

  - interval: 1m
    input_series:
      - series: rs2p_sync_differing_peers{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_sync_differing_peers{job="rs2p",instance="bad"}
        values: 1x40
    alert_rule_test:
      - alertname: Rs2pReplicasDiffer
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad keeps differing from a peer"
              description: "`rs2p status` names the peer, the cause and a remedy."

  - interval: 1m
    input_series:
      - series: rs2p_sync_withheld_keys{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_sync_withheld_keys{job="rs2p",instance="bad"}
        values: 7x40
    alert_rule_test:
      - alertname: Rs2pKeysWithheld
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad holds keys that the network may have deleted"
              description: "List them with `rs2p withheld`, then drop or offer them."

  - interval: 1m
    input_series:
      - series: rs2p_chord_bytes{job="rs2p",instance="good"}
        values: 80x40
      - series: rs2p_chord_max_bytes{job="rs2p",instance="good"}
        values: 100x40
      - series: rs2p_chord_fill_ratio{job="rs2p",instance="chord"}
        values: 0.95x40
      - series: rs2p_sync_bytes{job="rs2p",instance="good"}
        values: 80x40
      - series: rs2p_sync_max_bytes{job="rs2p",instance="good"}
        values: 100x40
      - series: rs2p_sync_bytes{job="rs2p",instance="bytes"}
        values: 95x40
      - series: rs2p_sync_max_bytes{job="rs2p",instance="bytes"}
        values: 100x40
      - series: rs2p_sync_keys{job="rs2p",instance="good"}
        values: 80x40
      - series: rs2p_sync_max_keys{job="rs2p",instance="good"}
        values: 100x40
      - series: rs2p_sync_keys{job="rs2p",instance="keys"}
        values: 95x40
      - series: rs2p_sync_max_keys{job="rs2p",instance="keys"}
        values: 100x40
    alert_rule_test:
      - alertname: Rs2pNearlyFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: chord}
            exp_annotations:
              summary: "chord is over 90 % full"
              description: "A full node refuses writes. Delete keys, raise --max-bytes, --max-keys or --max-records, or add members to a ring."
          - exp_labels: {severity: warning, job: rs2p, instance: bytes}
            exp_annotations:
              summary: "bytes is over 90 % full"
              description: "A full node refuses writes. Delete keys, raise --max-bytes, --max-keys or --max-records, or add members to a ring."
          - exp_labels: {severity: warning, job: rs2p, instance: keys}
            exp_annotations:
              summary: "keys is over 90 % full"
              description: "A full node refuses writes. Delete keys, raise --max-bytes, --max-keys or --max-records, or add members to a ring."

  - interval: 1m
    input_series:
      - series: rs2p_clock_offset_seconds{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_clock_offset_seconds{job="rs2p",instance="bad"}
        values: -45x40
    alert_rule_test:
      - alertname: Rs2pClockWrong
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "The clock of bad differs from those of its peers"
              description: "Leases and the order of writes depend on time. Synchronise the clock."

  - interval: 1m
    input_series:
      - series: rs2p_incompatible_nodes{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_incompatible_nodes{job="rs2p",instance="bad"}
        values: 1x40
    alert_rule_test:
      - alertname: Rs2pIncompatibleVersion
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "bad refuses nodes of another version"
              description: "Finish the upgrade. `rs2p status` names the nodes and their versions."

  - interval: 1m
    input_series:
      - series: rs2p_limit_exceeded_total{job="rs2p",instance="good",limit="max_peers"}
        values: 0 1x39
      - series: rs2p_limit_exceeded_total{job="rs2p",instance="bad",limit="max_peers"}
        values: 0+1x40
    alert_rule_test:
      - alertname: Rs2pLimitExceeded
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad, limit: max_peers}
            exp_annotations:
              summary: "bad keeps refusing peers or their data: max_peers"
              description: "Its log and `rs2p status` name the peer and a remedy."

  - interval: 1m
    input_series:
      - series: rs2p_command_errors_total{job="rs2p",instance="good",kind="timeout"}
        values: 0+1x40
      - series: rs2p_command_errors_total{job="rs2p",instance="good",kind="conflict"}
        values: 0+50x40
      - series: rs2p_command_duration_seconds_count{job="rs2p",instance="good",command="get"}
        values: 0+100x40
      - series: rs2p_command_errors_total{job="rs2p",instance="bad",kind="timeout"}
        values: 0+10x40
      - series: rs2p_command_errors_total{job="rs2p",instance="bad",kind="conflict"}
        values: 0x40
      - series: rs2p_command_duration_seconds_count{job="rs2p",instance="bad",command="get"}
        values: 0+100x40
    alert_rule_test:
      - alertname: Rs2pCommandsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: rs2p, instance: bad}
            exp_annotations:
              summary: "Over 5 % of the commands on bad fail"
              description: "Errors of the caller do not count. Run `rs2p health` and `rs2p status` on that node."

  - interval: 1m
    input_series:
      - series: rs2p_command_duration_seconds_bucket{job="rs2p",instance="good",command="set",le="1"}
        values: 0+100x40
      - series: rs2p_command_duration_seconds_bucket{job="rs2p",instance="good",command="set",le="5"}
        values: 0+100x40
      - series: rs2p_command_duration_seconds_bucket{job="rs2p",instance="good",command="set",le="+Inf"}
        values: 0+100x40
      - series: rs2p_command_duration_seconds_bucket{job="rs2p",instance="bad",command="set",le="1"}
        values: 0+90x40
      - series: rs2p_command_duration_seconds_bucket{job="rs2p",instance="bad",command="set",le="5"}
        values: 0+100x40
      - series: rs2p_command_duration_seconds_bucket{job="rs2p",instance="bad",command="set",le="+Inf"}
        values: 0+100x40
    alert_rule_test:
      - alertname: Rs2pCommandsSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad, command: set}
            exp_annotations:
              summary: "1 % of `set` on bad take over a second"
              description: "Check the disks of the replicas, and the network between them."

  - interval: 1m
    input_series:
      - series: rs2p_http_certificate_expiry_seconds{job="rs2p",instance="good"}
        values: 0x40
      - series: rs2p_http_certificate_expiry_seconds{job="rs2p",instance="bad"}
        values: 86400x40
      - series: rs2p_http_certificate_lifetime_seconds{job="rs2p",instance="bad"}
        values: 518400x40
      - series: rs2p_http_certificate_expiry_seconds{job="rs2p",instance="short-lived"}
        values: 172800x40
      - series: rs2p_http_certificate_lifetime_seconds{job="rs2p",instance="short-lived"}
        values: 518400x40
    alert_rule_test:
      - alertname: Rs2pCertificateExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: rs2p, instance: bad}
            exp_annotations:
              summary: "The certificate of bad expires within a week"
              description: "Replace the files of --http-cert and --http-key. Under the systemd unit, then restart one node at a time."

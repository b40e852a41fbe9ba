# Scrapes the nodes, and evaluates the alerts. See docs/operations/monitoring.md#alerts-and-graphs.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts expect this name.
  - job_name: rs2p
    # For nodes without --http-cert, remove these three lines.
    scheme: https
    tls_config:
      ca_file: tls.crt
    static_configs:
      - targets: ["10.0.0.11:4480", "10.0.0.12:4480", "10.0.0.13:4480"]

# Scrapes the nodes, and evaluates the alerts. See docs/operations/service.md#alerts-and-graphs.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts expect this name.
  - job_name: rs2p
    static_configs:
      - targets: ["127.0.0.1:4480"]

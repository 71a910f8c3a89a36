# Scrapes every host of a cluster. A host serves /metrics if its shoald runs with --metrics-addr ADDRESS:9323 (or
# "metrics-addr" in daemon.json).
global:
  scrape_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: shoal
    static_configs:
      - targets: ['127.0.0.1:9323'] # List the address of every host.

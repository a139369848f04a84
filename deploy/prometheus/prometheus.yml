# For compose.yaml. Scrape every relay directly, with one job per configuration.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: shop
    dns_sd_configs:
      - {names: [relay], type: A, port: 8080}

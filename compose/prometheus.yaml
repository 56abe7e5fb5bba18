# Scrapes a flashlock service on localhost.
global: {scrape_interval: 5s, evaluation_interval: 5s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: flashlock
    static_configs: [{targets: ["127.0.0.1:8080"]}]

# Scrapes three nodes on this machine. List your nodes' client addresses in `targets`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - quorate-alerts.yml

scrape_configs:
  # The alerts and the dashboard of etcd's mixin select jobs with "etcd" in their name.
  - job_name: quorate-etcd
    static_configs:
      - targets: ["127.0.0.1:4001", "127.0.0.1:4002", "127.0.0.1:4003"]
    # With TLS:
    # scheme: https
    # tls_config:
    #   ca_file: certs/ca.crt

# To send alerts to Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]

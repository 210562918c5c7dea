# Scrapes every member of one Convoke cluster. Relative paths start at this file's directory.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: convoke
    authorization: &token
      # Some versions of Prometheus have no default type for http_sd.
      type: Bearer
      credentials_file: convoke-read.token
    # For HTTPS, use https:// in the URLs below and uncomment the three tls_config lines.
    # tls_config: &tls {ca_file: convoke-ca.pem}
    # If this host runs an agent, list only http://127.0.0.1:18083/v1/targets. Otherwise list any two members.
    # While one of them is down, the other adds new members, but Prometheus also keeps the last list of the first.
    http_sd_configs:
      - url: http://10.0.0.1:18083/v1/targets
        authorization: *token
        # tls_config: *tls
        refresh_interval: 15s
      - url: http://10.0.0.2:18083/v1/targets
        authorization: *token
        # tls_config: *tls
        refresh_interval: 15s

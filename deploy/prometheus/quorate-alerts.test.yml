# promtool test rules quorate-alerts.test.yml
rule_files: [quorate-alerts.yml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster is silent
    interval: 15s
    input_series:
      - { series: 'up{job="quorate",instance="n1"}', values: "1x80" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n1"}', values: "1x80" }
      - { series: 'quorate_member_silent_seconds{job="quorate",member="n2"}', values: "0.1x80" }
      - { series: 'quorate_member_lag_entries{job="quorate",member="n2"}', values: "0+9x20 0x60" }
      - { series: 'etcd_server_leader_changes_seen_total{job="quorate"}', values: "1x80" }
      - { series: 'quorate_disk_free_bytes{job="quorate"}', values: "9e9x80" }
      - { series: 'quorate_disk_needed_bytes{job="quorate"}', values: "1e9x80" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="quorate"}', values: "5e8x80" }
      - { series: 'quorate_prefix_quota_used_ratio{job="quorate"}', values: "0.5x80" }
      - { series: 'etcd_server_quota_backend_bytes{job="quorate"}', values: "1e9x80" }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="quorate"}', values: "1x80" }
      # A node that cannot list the backups raises no alert while others make them.
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="quorate",instance="n2"}', values: "0x80" }
      - { series: 'quorate_certificate_end_timestamp_seconds{job="quorate"}', values: "9e9x80" }
      - { series: 'quorate_disk_damages_total{job="quorate"}', values: "0x80" }
      - { series: 'quorate_backup_log_lag_seconds{job="quorate",instance="n1"}', values: "5x80" }
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="0.128"}'
        values: "0+90000x80"
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="0.256"}'
        values: "0+90000x80"
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="0.512"}'
        values: "0+90000x80"
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="+Inf"}'
        values: "0+90000x80"
    alert_rule_test:
      - { eval_time: 20m, alertname: QuorateNoLeader }
      - { eval_time: 20m, alertname: QuorateMemberDown }
      - { eval_time: 20m, alertname: QuorateMemberSilent }
      - { eval_time: 20m, alertname: QuorateLagGrows }
      - { eval_time: 20m, alertname: QuorateSlowDisk }
      - { eval_time: 20m, alertname: QuorateManyElections }
      - { eval_time: 20m, alertname: QuorateDiskNearlyFull }
      - { eval_time: 20m, alertname: QuorateDataNearlyFull }
      - { eval_time: 20m, alertname: QuoratePrefixNearlyFull }
      - { eval_time: 20m, alertname: QuorateBackupTooOld }
      - { eval_time: 20m, alertname: QuorateBackupMissing }
      - { eval_time: 20m, alertname: QuorateArchiveLags }
      - { eval_time: 20m, alertname: QuorateCertificateEnds }
      - { eval_time: 20m, alertname: QuorateDamageFound }

  - name: each alert fires
    interval: 15s
    input_series:
      - { series: 'up{job="quorate",instance="n3"}', values: "0x80" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n1"}', values: "0x80" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n2"}', values: "0x80" }
      - { series: 'quorate_member_silent_seconds{job="quorate",member="n3"}', values: "15+15x80" }
      - { series: 'quorate_member_lag_entries{job="quorate",member="n3"}', values: "0+500x80" }
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="0.256"}'
        values: "0x80"
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="0.512"}'
        values: "0+100x80"
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate",instance="n1",le="+Inf"}'
        values: "0+100x80"
      - { series: 'etcd_server_leader_changes_seen_total{job="quorate"}', values: "0+1x80" }
      - { series: 'quorate_disk_free_bytes{job="quorate",instance="n1"}', values: "1e9x80" }
      - { series: 'quorate_disk_needed_bytes{job="quorate",instance="n1"}', values: "1e9x80" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="quorate"}', values: "95e7x80" }
      - { series: 'quorate_prefix_quota_used_ratio{job="quorate"}', values: "0.85x80" }
      - { series: 'etcd_server_quota_backend_bytes{job="quorate"}', values: "1e9x80" }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="quorate"}', values: "-90000x80" }
      - series: 'quorate_certificate_end_timestamp_seconds{job="quorate",instance="n1",port="peers"}'
        values: "864000x80"
      - { series: 'quorate_disk_damages_total{job="quorate",instance="n1"}', values: "0x60 1x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateNoLeader"}', value: 1 }
          - { labels: '{alertname="QuorateMemberDown"}', value: 1 }
          - { labels: '{alertname="QuorateMemberSilent"}', value: 1 }
          - { labels: '{alertname="QuorateLagGrows"}', value: 1 }
          - { labels: '{alertname="QuorateSlowDisk"}', value: 1 }
          - { labels: '{alertname="QuorateManyElections"}', value: 1 }
          - { labels: '{alertname="QuorateDiskNearlyFull"}', value: 1 }
          - { labels: '{alertname="QuorateDataNearlyFull"}', value: 1 }
          - { labels: '{alertname="QuoratePrefixNearlyFull"}', value: 1 }
          - { labels: '{alertname="QuorateBackupTooOld"}', value: 1 }
          - { labels: '{alertname="QuorateCertificateEnds"}', value: 1 }
          - { labels: '{alertname="QuorateDamageFound"}', value: 1 }

  - name: a schedule of backups has never succeeded
    interval: 1m
    input_series:
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="quorate"}', values: "0x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~"QuorateBackup.*"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~"QuorateBackup.*"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateBackupMissing"}', value: 1 }

  - name: the archive lags once no node with a leader keeps up
    interval: 1m
    input_series:
      - { series: 'quorate_backup_log_lag_seconds{job="quorate",instance="n1"}', values: "5x10 65+60x10" }
      - { series: 'quorate_backup_log_lag_seconds{job="quorate",instance="n2"}', values: "0+60x20" }
      - { series: 'quorate_backup_log_lag_seconds{job="quorate",instance="n3"}', values: "0x20" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n1"}', values: "1x20" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n2"}', values: "1x20" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n3"}', values: "0x20" }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing",alertname="QuorateArchiveLags"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertstate="firing",alertname="QuorateArchiveLags"})
        eval_time: 20m
        exp_samples:
          - { labels: "{}", value: 1 }

  - name: nobody answers
    interval: 15s
    input_series:
      - { series: 'up{job="quorate",instance="n1"}', values: "0x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="QuorateNoLeader"}', value: 1 }
          - { labels: '{alertname="QuorateMemberDown"}', value: 1 }

  - name: the nodes respond, but wait at their start
    interval: 15s
    input_series:
      - { series: 'up{job="quorate",instance="n1"}', values: "1x80" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n1"}', values: "1x20 stale" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateNoLeader"}', value: 1 }

  - name: service discovery no longer finds the nodes
    interval: 15s
    input_series:
      - { series: 'up{job="quorate",instance="n1"}', values: "1x20 stale" }
      - { series: 'etcd_server_has_leader{job="quorate",instance="n1"}', values: "1x20 stale" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateNoLeader"}', value: 1 }

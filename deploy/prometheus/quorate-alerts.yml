# Alerting rules for Quorate. Each cluster needs a job of its own. See docs/MONITORING.md for details.
groups:
  - name: quorate
    rules:
      # A node without the metric counts as having no leader, for an hour after its last scrape.
      # So this also fires for a removed or renamed job, and keeps firing if no cluster is left.
      - alert: QuorateNoLeader
        expr: >-
          max by (job) (etcd_server_has_leader{job=~"quorate.*"} or 0 * max_over_time(up{job=~"quorate.*"}[1h])) == 0
          or absent(etcd_server_has_leader{job=~"quorate.*"} or max_over_time(up{job=~"quorate.*"}[1h]))
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster {{ or $labels.job "of Quorate" }} has no leader, so writes are blocked.
          description: Start the nodes that are down. A majority of voters must run and reach each other.

      - alert: QuorateMemberDown
        expr: up{job=~"quorate.*"} == 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is down."
          description: Restart it. If its disk is lost, start it with an empty data directory and --join.

      - alert: QuorateMemberSilent
        expr: quorate_member_silent_seconds{job=~"quorate.*"} > 10
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: The leader of {{ $labels.job }} has had no contact with {{ $labels.member }} for {{ $value | humanizeDuration }}.
          description: Check that it is running, and that the leader can reach its --peer-url.

      - alert: QuorateLagGrows
        expr: >-
          quorate_member_lag_entries{job=~"quorate.*"} > 1000
          and deriv(quorate_member_lag_entries{job=~"quorate.*"}[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.job }} is {{ $value }} entries behind, and its lag is growing."
          description: Its disk, CPU or network is too slow for the write rate.

      - alert: QuorateSlowDisk
        expr: >-
          histogram_quantile(0.99,
          sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"quorate.*"}[5m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Writes to the disk of {{ $labels.instance }} in {{ $labels.job }} take {{ $value | humanizeDuration }}."
          description: Give the node a dedicated disk. A leader with a slow disk slows all writes.

      - alert: QuorateManyElections
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job=~"quorate.*"}[15m])) >= 4
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The cluster {{ $labels.job }} had {{ $value | printf "%.0f" }} leader changes in 15 minutes.
          description: Look for slow disks, overloaded machines and packet loss, or raise --election-ms.

      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_free_bytes{job=~"quorate.*"} < 2 * quorate_disk_needed_bytes{job=~"quorate.*"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize1024 }}B are free on the disk of {{ $labels.instance }} in {{ $labels.job }}."
          description: Free some space. The cluster refuses writes unless a majority has quorate_disk_needed_bytes.

      - alert: QuorateDataNearlyFull
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes{job=~"quorate.*"}
          > 0.9 * etcd_server_quota_backend_bytes{job=~"quorate.*"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The cluster {{ $labels.job }} uses {{ $value | humanize1024 }}B, over 90 % of its quota.
          description: Find what fills it with quorate du, then delete that or raise --quota-bytes on all nodes.

      - alert: QuoratePrefixNearlyFull
        expr: max by (job) (quorate_prefix_quota_used_ratio{job=~"quorate.*"}) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A prefix in {{ $labels.job }} uses {{ $value | humanizePercentage }} of its quota.
          description: Find it with quorate quota list, then delete keys or raise its quota.

      - alert: QuorateBackupTooOld
        expr: time() - max by (job) (quorate_backup_last_success_timestamp_seconds{job=~"quorate.*"} != 0) > 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The newest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old.
          description: Check the nodes' logs for backup errors.

      - alert: QuorateBackupMissing
        expr: max by (job) (quorate_backup_last_success_timestamp_seconds{job=~"quorate.*"}) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Backups of {{ $labels.job }} are scheduled, but no node has made or found one.
          description: Check the nodes' logs for backup errors.

      # Nodes that are cut off see no new writes, so only those with a leader count.
      - alert: QuorateArchiveLags
        expr: min by (job) (quorate_backup_log_lag_seconds{job=~"quorate.*"} and on (job, instance) etcd_server_has_leader == 1) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The writes to {{ $labels.job }} of the last {{ $value | humanizeDuration }} cannot be restored.
          description: >-
            Check the nodes' logs for backup errors. If all nodes have restarted while the
            location is down, this age is only an upper bound.

      - alert: QuorateCertificateEnds
        expr: quorate_certificate_end_timestamp_seconds{job=~"quorate.*"} - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            A certificate or CA of {{ $labels.instance }} in {{ $labels.job }} for {{ $labels.port }}
            expires in {{ $value | humanizeDuration }}.
          description: Replace the file, which the node's log names. The node reloads it automatically.

      - alert: QuorateDamageFound
        expr: increase(quorate_disk_damages_total{job=~"quorate.*"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A file on {{ $labels.instance }} in {{ $labels.job }} was damaged on disk, and is being rewritten.
          description: Nothing is lost, but the disk may be failing.

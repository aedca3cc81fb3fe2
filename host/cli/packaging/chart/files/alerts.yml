# Alert rules for Prometheus. Scrape each cluster as a job of its own, with "outboard" in its name.
# alerts.test.yml has a situation for each rule.
groups:
  - name: outboard
    rules:
      - alert: OutboardNoLeader
        expr: >-
          max by (job) (outboard_has_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} has no leader'
          description: 'No node knows a leader, so writes and most reads wait. Check that a majority of the voters runs and is connected.'
      - alert: OutboardNodeDown
        expr: >-
          up{job=~".*outboard.*"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          description: 'The node is down or unreachable. The cluster works as long as a majority of the voters does.'
      - alert: OutboardLeaderChangesOften
        expr: >-
          max by (job) (increase(outboard_leader_changes_total[15m])) > 4
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} changes its leader often'
          description: 'Each change interrupts writes for a moment. Look for overloaded machines, slow disks and lost packets.'
      - alert: OutboardPeersNotConnected
        expr: >-
          outboard_connected_peers < on (job, instance) sum by (job, instance) (outboard_members) - 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} lacks a connection to another node'
          description: 'A node is down, or a firewall drops its UDP packets.'
      - alert: OutboardNodeBehind
        expr: >-
          outboard_behind_seconds > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is behind the other nodes'
          description: 'The node has not applied what the others have. It may be too slow, or catch up after a long absence.'
      - alert: OutboardStateDiffers
        expr: >-
          outboard_diverged == 1
        labels:
          severity: critical
        annotations:
          summary: 'The data of {{ $labels.instance }} differs from that of another node'
          description: 'A node whose state is wrong replaces it by itself if a majority agrees. Otherwise see outboard explain OB8002.'
      - alert: OutboardDataLost
        expr: >-
          outboard_suspended == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has lost data that it had acknowledged'
          description: 'Its acknowledgements do not count until its peers have restored the data. Check the disk.'
      - alert: OutboardLogDamaged
        expr: >-
          outboard_log_damaged == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The log or the tables of {{ $labels.instance }} are damaged'
          description: 'The node has not finished replacing the damaged part. Check the disk.'
      - alert: OutboardCatchUpStuck
        expr: >-
          (max by (job, member) (outboard_member_fault{cause="behind"}) == 1
          unless max by (job, member) (outboard_catch_up_left_seconds))
          or max by (job, member) (outboard_catch_up_snapshots) > 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.member }} does not catch up'
          description: 'It lacks disk space, makes no progress, or starts again and again. outboard status has the cause.'
      - alert: OutboardDiskSick
        expr: >-
          max by (job, member, cause) (outboard_member_fault{cause=~"disk_.*"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.member }} is sick: {{ $labels.cause }}'
          description: 'The others serve while they are a majority. outboard status has the details.'
      - alert: OutboardDiskFull
        expr: >-
          max by (job) (outboard_full_disks) > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} refuses writes that add data'
          description: 'No majority of the voters has room on disk. Free some space, or delete data.'
      - alert: OutboardAboveMaxmemory
        expr: >-
          max by (job) (outboard_above_maxmemory) > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} refuses writes above maxmemory'
          description: 'Redis clients get OOM errors. Delete data, or raise maxmemory on every node.'
      - alert: OutboardDiskNearlyFull
        expr: >-
          outboard_disk_free_bytes < 2 * outboard_disk_reserve_bytes
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full'
          description: 'At half of the space that is free now, the disk counts as full.'
      - alert: OutboardLogSyncSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(outboard_log_sync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow'
          description: 'One in a hundred syncs of the log takes longer than 250 ms, and writes wait for them.'
      - alert: OutboardWritesSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(outboard_write_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Writes in {{ $labels.job }} are slow'
          description: 'One in a hundred writes takes longer than a second. outboard_write_stage_duration_seconds shows in which stage.'
      - alert: OutboardRequestsFail
        expr: >-
          sum by (job, instance, kind) (rate(outboard_responses_total{kind=~"failed|not_done|overloaded|unknown"}[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not carry out requests: {{ $labels.kind }}'
          description: 'More than one request a second ends this way.'
      - alert: OutboardQueueNearlyFull
        expr: >-
          sum by (job, instance) (outboard_pending_requests) / on (job, instance) outboard_pending_requests_limit > 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is about to refuse requests'
          description: 'Requests arrive faster than the cluster carries them out.'
      - alert: OutboardLimitExceeded
        expr: >-
          increase(outboard_limit_refusals_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has refused a command at the limit {{ $labels.limit }}'
          description: 'A queue may be stuck. `outboard status` names the command and the way out.'
      - alert: OutboardClockWrong
        expr: >-
          abs(outboard_clock_skew_seconds) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The clock of {{ $labels.instance }} is wrong'
          description: 'It differs from the clocks of a majority. Check its time synchronization.'
      - alert: OutboardEngineMissing
        expr: >-
          outboard_engine_missing == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} lacks the active engine'
          description: 'The node applies nothing until it has fetched the component from another node.'
      - alert: OutboardTwoClusters
        expr: >-
          count by (job) (count by (job, cluster) (outboard_cluster_info)) > 1
        labels:
          severity: critical
        annotations:
          summary: 'The nodes of {{ $labels.job }} belong to different clusters'
          description: 'Each cluster accepts writes of its own. See outboard explain OB6006.'
      - alert: OutboardStandbyBehind
        expr: >-
          min by (job) (outboard_standby_lag_seconds) > 10
            or (max by (job) (outboard_standbys) > 0 unless min by (job) (outboard_standby_lag_seconds))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The standby of {{ $labels.job }} lacks writes'
          description: 'The loss of the region would lose more than 10 seconds. outboard status shows how much.'
      - alert: OutboardKeysVanished
        expr: >-
          sum by (job, instance) (outboard_keys) < 0.1 * (sum by (job, instance) (outboard_keys offset 10m) > 1000)
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has lost nine tenths of its keys in ten minutes'
          description: 'A backlog was worked off, many keys have expired, or a client has flushed a database.'
      - alert: OutboardRedisClientsNearLimit
        expr: >-
          outboard_redis_clients / outboard_redis_clients_limit > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is about to refuse Redis clients'
          description: 'An application may leak connections. CLIENT LIST shows them.'
      - alert: OutboardBackupOld
        expr: >-
          time() - (max by (job) (outboard_backup_time_seconds) or min by (job) (outboard_start_time_seconds)) > 26 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} has had no backup for more than a day'
          description: 'Check the job that runs outboard backup save.'
      - alert: OutboardArchiveBehind
        expr: time() - max by (job) (outboard_archive_time_seconds) > 300 < 7 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The archive of {{ $labels.job }} is more than five minutes behind'
          description: 'Run outboard backup list. This alert ends after a week.'
      - alert: OutboardArchiveUnhealthy
        expr: min by (job) (outboard_archives{state="unhealthy"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'An archive of {{ $labels.job }} cannot restore the latest writes'
          description: 'Run outboard backup list, which names the archive and the cause.'
      - alert: OutboardReturnFailed
        expr: max by (job) (increase(outboard_returns_total{outcome="failed"}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'A job of {{ $labels.job }} could not be put back into its queue'
          description: 'The cluster keeps the job and tries again. Run outboard queues show, which names the ways out.'
      - alert: OutboardCertificateExpires
        expr: >-
          outboard_certificate_expiry_time_seconds - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within two weeks'
          description: 'A node renews its own, so its log says why that fails. Replace the files of the Redis listener; for the authority see outboard cluster authority.'

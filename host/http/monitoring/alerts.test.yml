# A situation for each alert rule, and a healthy node for which none fires: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'outboard_has_leader{job="outboard", instance="n1"}'
        values: '0x60'
      - series: 'outboard_has_leader{job="outboard", instance="n2"}'
        values: '0x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: outboard }
            exp_annotations:
              summary: 'outboard has no leader'
              description: 'No node knows a leader, so writes and most reads wait. Check that a majority of the voters runs and is connected.'
  - interval: 1m
    input_series:
      - series: 'up{job="outboard", instance="n1"}'
        values: '0x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardNodeDown
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 does not answer'
              description: 'The node is down or unreachable. The cluster works as long as a majority of the voters does.'
  - interval: 1m
    input_series:
      - series: 'outboard_leader_changes_total{job="outboard", instance="n1"}'
        values: '0+1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardLeaderChangesOften
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard }
            exp_annotations:
              summary: 'outboard changes its leader often'
              description: 'Each change interrupts writes for a moment. Look for overloaded machines, slow disks and lost packets.'
  - interval: 1m
    input_series:
      - series: 'outboard_connected_peers{job="outboard", instance="n1"}'
        values: '1x60'
      - series: 'outboard_members{job="outboard", instance="n1", kind="voter"}'
        values: '3x60'
      - series: 'outboard_members{job="outboard", instance="n1", kind="learner"}'
        values: '0x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardPeersNotConnected
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 lacks a connection to another node'
              description: 'A node is down, or a firewall drops its UDP packets.'
  - interval: 1m
    input_series:
      - series: 'outboard_behind_seconds{job="outboard", instance="n1"}'
        values: '0+60x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardNodeBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 is behind the other nodes'
              description: 'The node has not applied what the others have. It may be too slow, or catch up after a long absence.'
  - interval: 1m
    input_series:
      - series: 'outboard_diverged{job="outboard", instance="n1"}'
        values: '1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardStateDiffers
        exp_alerts:
          - exp_labels: { severity: critical, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'The data of n1 differs from that of another node'
              description: 'A node whose state is wrong replaces it by itself if a majority agrees. Otherwise see outboard explain OB8002.'
  - interval: 1m
    input_series:
      - series: 'outboard_suspended{job="outboard", instance="n1"}'
        values: '1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardDataLost
        exp_alerts:
          - exp_labels: { severity: critical, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 has lost data that it had acknowledged'
              description: 'Its acknowledgements do not count until its peers have restored the data. Check the disk.'
  - interval: 1m
    input_series:
      - series: 'outboard_log_damaged{job="outboard", instance="n1"}'
        values: '1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardLogDamaged
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'The log or the tables of n1 are damaged'
              description: 'The node has not finished replacing the damaged part. Check the disk.'
  - interval: 1m
    input_series:
      - series: 'outboard_member_fault{job="outboard", instance="n1", member="n2", cause="disk_hung"}'
        values: '0x9 1x50'
      - series: 'outboard_member_fault{job="outboard", instance="n2", member="n2", cause="disk_hung"}'
        values: '0x9 1x50'
      - series: 'outboard_member_fault{job="outboard", instance="n1", member="n3", cause="disk_slow"}'
        values: '0x60'
    alert_rule_test:
      - { eval_time: 5m, alertname: OutboardDiskSick, exp_alerts: [] }
      - eval_time: 30m
        alertname: OutboardDiskSick
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, member: n2, cause: disk_hung }
            exp_annotations:
              summary: 'The disk of n2 is sick: disk_hung'
              description: 'The others serve while they are a majority. outboard status has the details.'
  - interval: 1m
    input_series:
      - series: 'outboard_full_disks{job="outboard", instance="n1"}'
        values: '1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardDiskFull
        exp_alerts:
          - exp_labels: { severity: critical, job: outboard }
            exp_annotations:
              summary: 'outboard refuses writes that add data'
              description: 'No majority of the voters has room on disk. Free some space, or delete data.'
  - interval: 1m
    input_series:
      - series: 'outboard_disk_free_bytes{job="outboard", instance="n1"}'
        values: '1500x60'
      - series: 'outboard_disk_reserve_bytes{job="outboard", instance="n1"}'
        values: '1000x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'The disk of n1 is nearly full'
              description: 'At half of the space that is free now, the disk counts as full.'
  - interval: 1m
    input_series:
      - series: 'outboard_log_sync_duration_seconds_bucket{job="outboard", instance="n1", le="0.001"}'
        values: '0+0x60'
      - series: 'outboard_log_sync_duration_seconds_bucket{job="outboard", instance="n1", le="2.5"}'
        values: '0+0x60'
      - series: 'outboard_log_sync_duration_seconds_bucket{job="outboard", instance="n1", le="5"}'
        values: '0+600x60'
      - series: 'outboard_log_sync_duration_seconds_bucket{job="outboard", instance="n1", le="+Inf"}'
        values: '0+600x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardLogSyncSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'The disk of n1 is slow'
              description: 'One in a hundred syncs of the log takes longer than 250 ms, and writes wait for them.'
  - interval: 1m
    input_series:
      - series: 'outboard_write_duration_seconds_bucket{job="outboard", instance="n1", le="0.001"}'
        values: '0+0x60'
      - series: 'outboard_write_duration_seconds_bucket{job="outboard", instance="n1", le="2.5"}'
        values: '0+0x60'
      - series: 'outboard_write_duration_seconds_bucket{job="outboard", instance="n1", le="5"}'
        values: '0+600x60'
      - series: 'outboard_write_duration_seconds_bucket{job="outboard", instance="n1", le="+Inf"}'
        values: '0+600x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardWritesSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard }
            exp_annotations:
              summary: 'Writes in outboard are slow'
              description: 'One in a hundred writes takes longer than a second. outboard_write_stage_duration_seconds shows in which stage.'
  - interval: 1m
    input_series:
      - series: 'outboard_responses_total{job="outboard", instance="n1", kind="overloaded"}'
        values: '0+600x60'
      - series: 'outboard_responses_total{job="outboard", instance="n1", kind="ok"}'
        values: '0+600x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardRequestsFail
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1, kind: overloaded }
            exp_annotations:
              summary: 'n1 does not carry out requests: overloaded'
              description: 'More than one request a second ends this way.'
  - interval: 1m
    input_series:
      - series: 'outboard_pending_requests{job="outboard", instance="n1", for="commit"}'
        values: '900x60'
      - series: 'outboard_pending_requests_limit{job="outboard", instance="n1"}'
        values: '1000x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardQueueNearlyFull
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 is about to refuse requests'
              description: 'Requests arrive faster than the cluster carries them out.'
  - interval: 1m
    input_series:
      - series: 'outboard_limit_refusals_total{job="outboard", instance="n1", limit="fuel"}'
        values: '0x24 1x35'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardLimitExceeded
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1, limit: fuel }
            exp_annotations:
              summary: 'n1 has refused a command at the limit fuel'
              description: 'A queue may be stuck. `outboard status` names the command and the way out.'
  - interval: 1m
    input_series:
      - series: 'outboard_clock_skew_seconds{job="outboard", instance="n1"}'
        values: '-3x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardClockWrong
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'The clock of n1 is wrong'
              description: 'It differs from the clocks of a majority. Check its time synchronization.'
  - interval: 1m
    input_series:
      - series: 'outboard_engine_missing{job="outboard", instance="n1"}'
        values: '1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardEngineMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 lacks the active engine'
              description: 'The node applies nothing until it has fetched the component from another node.'
  - interval: 1m
    input_series:
      - series: 'outboard_cluster_info{job="outboard", instance="n1", cluster="c-1"}'
        values: '1x60'
      - series: 'outboard_cluster_info{job="outboard", instance="n2", cluster="c-2"}'
        values: '1x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardTwoClusters
        exp_alerts:
          - exp_labels: { severity: critical, job: outboard }
            exp_annotations:
              summary: 'The nodes of outboard belong to different clusters'
              description: 'Each cluster accepts writes of its own. See outboard explain OB6006.'
  - interval: 1m
    input_series:
      - series: 'outboard_standbys{job="outboard", instance="n1"}'
        values: '3x60'
      - series: 'outboard_standby_lag_seconds{job="outboard", instance="n1"}'
        values: '0.1x20 45x20 stale'
    alert_rule_test:
      - { eval_time: 15m, alertname: OutboardStandbyBehind, exp_alerts: [] }
      - eval_time: 30m
        alertname: OutboardStandbyBehind
        exp_alerts: &standby_behind
          - exp_labels: { severity: warning, job: outboard }
            exp_annotations:
              summary: 'The standby of outboard lacks writes'
              description: 'The loss of the region would lose more than 10 seconds. outboard status shows how much.'
      - { eval_time: 55m, alertname: OutboardStandbyBehind, exp_alerts: *standby_behind }
  - interval: 1m
    input_series:
      - series: 'outboard_keys{job="outboard", instance="n1", db="0"}'
        values: '5000x25 3x35'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardKeysVanished
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 has lost nine tenths of its keys in ten minutes'
              description: 'A backlog was worked off, many keys have expired, or a client has flushed a database.'
  - interval: 1m
    input_series:
      - series: 'outboard_redis_clients{job="outboard", instance="n1"}'
        values: '900x60'
      - series: 'outboard_redis_clients_limit{job="outboard", instance="n1"}'
        values: '1000x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardRedisClientsNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1 }
            exp_annotations:
              summary: 'n1 is about to refuse Redis clients'
              description: 'An application may leak connections. CLIENT LIST shows them.'
  - interval: 1m
    input_series:
      - series: 'outboard_backup_time_seconds{job="outboard", instance="n1"}'
        values: '-100000x60'
      - series: 'outboard_start_time_seconds{job="outboard", instance="n1"}'
        values: '0x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardBackupOld
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard }
            exp_annotations:
              summary: 'outboard has had no backup for more than a day'
              description: 'Check the job that runs outboard backup save.'
  - interval: 1m
    input_series:
      - series: 'outboard_certificate_expiry_time_seconds{job="outboard", instance="n1", certificate="redis"}'
        values: '86400x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: OutboardCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, instance: n1, certificate: redis }
            exp_annotations:
              summary: 'The redis certificate of n1 expires within two weeks'
              description: 'A node renews its own, so its log says why that fails. Replace the files of the Redis listener; for the authority see outboard cluster authority.'
  - interval: 1m
    input_series:
      - series: 'up{job="outboard", instance="n1"}'
        values: '1x60'
      - series: 'outboard_has_leader{job="outboard", instance="n1"}'
        values: '1x60'
      - series: 'outboard_leader_changes_total{job="outboard", instance="n1"}'
        values: '3x60'
      - series: 'outboard_connected_peers{job="outboard", instance="n1"}'
        values: '2x60'
      - series: 'outboard_members{job="outboard", instance="n1", kind="voter"}'
        values: '3x60'
      - series: 'outboard_behind_seconds{job="outboard", instance="n1"}'
        values: '0.05x60'
      - series: 'outboard_diverged{job="outboard", instance="n1"}'
        values: '0x60'
      - series: 'outboard_suspended{job="outboard", instance="n1"}'
        values: '0x60'
      - series: 'outboard_log_damaged{job="outboard", instance="n1"}'
        values: '0x60'
      - series: 'outboard_full_disks{job="outboard", instance="n1"}'
        values: '0x60'
      - series: 'outboard_disk_free_bytes{job="outboard", instance="n1"}'
        values: '9000x60'
      - series: 'outboard_disk_reserve_bytes{job="outboard", instance="n1"}'
        values: '1000x60'
      - series: 'outboard_log_sync_duration_seconds_bucket{job="outboard", instance="n1", le="0.001"}'
        values: '0+600x60'
      - series: 'outboard_log_sync_duration_seconds_bucket{job="outboard", instance="n1", le="+Inf"}'
        values: '0+600x60'
      - series: 'outboard_write_duration_seconds_bucket{job="outboard", instance="n1", le="0.001"}'
        values: '0+600x60'
      - series: 'outboard_write_duration_seconds_bucket{job="outboard", instance="n1", le="+Inf"}'
        values: '0+600x60'
      - series: 'outboard_responses_total{job="outboard", instance="n1", kind="ok"}'
        values: '0+9000x60'
      - series: 'outboard_responses_total{job="outboard", instance="n1", kind="not_done"}'
        values: '0+3x60'
      - series: 'outboard_pending_requests{job="outboard", instance="n1", for="commit"}'
        values: '9x60'
      - series: 'outboard_pending_requests_limit{job="outboard", instance="n1"}'
        values: '1000x60'
      - series: 'outboard_clock_skew_seconds{job="outboard", instance="n1"}'
        values: '0.01x60'
      - series: 'outboard_engine_missing{job="outboard", instance="n1"}'
        values: '0x60'
      - series: 'outboard_cluster_info{job="outboard", instance="n1", cluster="c-1"}'
        values: '1x60'
      - series: 'outboard_cluster_info{job="outboard", instance="n2", cluster="c-1"}'
        values: '1x60'
      - series: 'outboard_keys{job="outboard", instance="n1", db="0"}'
        values: '5000-10x60'
      - series: 'outboard_redis_clients{job="outboard", instance="n1"}'
        values: '50x60'
      - series: 'outboard_redis_clients_limit{job="outboard", instance="n1"}'
        values: '1000x60'
      - series: 'outboard_start_time_seconds{job="outboard", instance="n1"}'
        values: '-900000x60'
      - series: 'outboard_backup_time_seconds{job="outboard", instance="n1"}'
        values: '-900000x60'
      - series: 'outboard_backup_time_seconds{job="outboard", instance="n2"}'
        values: '-3600x60'
      - series: 'outboard_certificate_expiry_time_seconds{job="outboard", instance="n1", certificate="node"}'
        values: '2600000x60'
    alert_rule_test:
      - { eval_time: 30m, alertname: OutboardNoLeader, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardNodeDown, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardLeaderChangesOften, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardPeersNotConnected, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardNodeBehind, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardStateDiffers, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardDataLost, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardLogDamaged, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardDiskFull, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardDiskNearlyFull, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardLogSyncSlow, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardWritesSlow, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardRequestsFail, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardQueueNearlyFull, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardClockWrong, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardEngineMissing, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardTwoClusters, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardKeysVanished, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardRedisClientsNearLimit, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardBackupOld, exp_alerts: [] }
      - { eval_time: 30m, alertname: OutboardCertificateExpires, exp_alerts: [] }
  - interval: 1m
    input_series:
      - series: 'outboard_member_fault{job="outboard", instance="n1", member="n2", cause="behind"}'
        values: '1x60'
      - series: 'outboard_member_fault{job="outboard", instance="n1", member="n3", cause="behind"}'
        values: '1x60'
      - series: 'outboard_member_fault{job="outboard", instance="n1", member="n4", cause="behind"}'
        values: '1x60'
      - series: 'outboard_catch_up_left_seconds{job="outboard", instance="n1", member="n3"}'
        values: '600x60'
      - series: 'outboard_catch_up_left_seconds{job="outboard", instance="n1", member="n4"}'
        values: '600x60'
      - series: 'outboard_catch_up_snapshots{job="outboard", instance="n1", member="n3"}'
        values: '1x60'
      - series: 'outboard_catch_up_snapshots{job="outboard", instance="n1", member="n4"}'
        values: '1+1x60'
    alert_rule_test:
      - { eval_time: 5m, alertname: OutboardCatchUpStuck, exp_alerts: [] }
      - eval_time: 30m
        alertname: OutboardCatchUpStuck
        exp_alerts:
          - exp_labels: { severity: warning, job: outboard, member: n2 }
            exp_annotations:
              summary: 'n2 does not catch up'
              description: 'It lacks disk space, makes no progress, or starts again and again. outboard status has the cause.'
          - exp_labels: { severity: warning, job: outboard, member: n4 }
            exp_annotations:
              summary: 'n4 does not catch up'
              description: 'It lacks disk space, makes no progress, or starts again and again. outboard status has the cause.'
  - interval: 1m
    input_series:
      - series: 'outboard_archive_time_seconds{job="outboard", instance="n1"}'
        values: '0+60x20 1200x20'
      - series: 'outboard_archives{job="outboard", instance="n1", state="unhealthy"}'
        values: '0x20 1x20'
    alert_rule_test:
      - { eval_time: 20m, alertname: OutboardArchiveBehind, exp_alerts: [] }
      - eval_time: 35m
        alertname: OutboardArchiveBehind
        exp_alerts:
          - exp_labels: { job: outboard, severity: warning }
            exp_annotations:
              summary: 'The archive of outboard is more than five minutes behind'
              description: 'Run outboard backup list. This alert ends after a week.'
      - { eval_time: 20m, alertname: OutboardArchiveUnhealthy, exp_alerts: [] }
      - eval_time: 35m
        alertname: OutboardArchiveUnhealthy
        exp_alerts:
          - exp_labels: { job: outboard, severity: warning }
            exp_annotations:
              summary: 'An archive of outboard cannot restore the latest writes'
              description: 'Run outboard backup list, which names the archive and the cause.'
  - interval: 1m
    input_series:
      - series: 'outboard_returns_total{job="outboard", instance="n1", outcome="failed"}'
        values: '0x20 1x20'
      - series: 'outboard_returns_total{job="outboard", instance="n1", outcome="returned"}'
        values: '0+5x40'
    alert_rule_test:
      - { eval_time: 20m, alertname: OutboardReturnFailed, exp_alerts: [] }
      - eval_time: 25m
        alertname: OutboardReturnFailed
        exp_alerts:
          - exp_labels: { job: outboard, severity: warning }
            exp_annotations:
              summary: 'A job of outboard could not be put back into its queue'
              description: 'The cluster keeps the job and tries again. Run outboard queues show, which names the ways out.'
  - interval: 1m
    input_series:
      - series: 'outboard_above_maxmemory{job="outboard", instance="n1"}'
        values: '0x20 1x20'
    alert_rule_test:
      - { eval_time: 20m, alertname: OutboardAboveMaxmemory, exp_alerts: [] }
      - eval_time: 25m
        alertname: OutboardAboveMaxmemory
        exp_alerts:
          - exp_labels: { job: outboard, severity: critical }
            exp_annotations:
              summary: 'outboard refuses writes above maxmemory'
              description: 'Redis clients get OOM errors. Delete data, or raise maxmemory on every node.'

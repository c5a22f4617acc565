# Alert rules for Oxkeeper. They need metricsProvider.className=...PrometheusMetricsProvider.
#
#   promtool check rules rules.yml
#   promtool test rules tests.yml
#
# Group `zookeeper` has the rules from ZooKeeper's documentation, with the same expressions; the Java heap rule needs
# metricsProvider.jvmAliases=true. Group `mrs` has the alarms of FusionInsight MRS, under their MRS numbers. Group
# `oxkeeper` uses metrics that only Oxkeeper exports. The thresholds are starting points: adjust them.
groups:
  - name: zookeeper
    rules:
      - alert: ZooKeeper server is down
        expr: up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "No metrics from {{ $labels.instance }} of job {{ $labels.job }}."
      - alert: create too many znodes
        expr: znode_count > 1000000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value }} znodes"
      - alert: create too many connections
        expr: num_alive_connections > 50
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} connections"
      - alert: znode total occupied memory is too big
        expr: approximate_data_size / 1024 / 1024 > 1 * 1024
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value }} MiB of paths and data"
      - alert: set too many watch
        expr: watch_count > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} watches"
      - alert: a leader election happens
        expr: increase(election_time_count[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} took part in an election"
      - alert: open too many files
        expr: open_file_descriptor_count > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open files"
      - alert: fsync time is too long
        expr: rate(fsynctime_sum[1m]) > 100
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} spends {{ $value }} ms per second syncing its log"
      - alert: take snapshot time is too long
        expr: rate(snapshottime_sum[5m]) > 100
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} spends {{ $value }} ms per second taking snapshots"
      - alert: avg latency is too high
        expr: avg_latency > 100
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers in {{ $value }} ms on average"
      - alert: JvmMemoryFillingUp
        expr: jvm_memory_bytes_used / jvm_memory_bytes_max{area="heap"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"

  - name: mrs
    rules:
      - alert: ALM-13000 ZooKeeper service unavailable
        expr: >
          (sum by (job) (oxkeeper_serving) < on (job) (floor(max by (job) (quorum_size) / 2) + 1))
          or (sum by (job) (up) == 0)
        for: 1m
        labels: {severity: critical, alarm: "13000"}
        annotations:
          summary: "Fewer members of {{ $labels.job }} are serving than a quorum needs"
      - alert: ALM-13001 Available ZooKeeper connections are insufficient
        expr: increase(connection_rejected[5m]) > 0
        labels: {severity: major, alarm: "13001"}
        annotations:
          summary: "{{ $labels.instance }} refused {{ $value }} connections: a limit (maxClientCnxns, maxCnxns) is reached"
      - alert: ALM-13005 Quota of a ZooKeeper component
        expr: increase(quota_exceeded_error_per_namespace[10m]) > 0
        labels: {severity: minor, alarm: "13005"}
        annotations:
          summary: "{{ $labels.instance }} refused writes below /{{ $labels.key }}: its quota is used up"
      - alert: ALM-13007 Available ZooKeeper client connections are insufficient
        expr: num_alive_connections > 1600
        for: 5m
        labels: {severity: minor, alarm: "13007"}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} connections; 2000 is the limit of an MRS client address"
      - alert: ALM-13008 ZooKeeper znode quantity usage exceeds the threshold
        expr: quota_count_usage_per_namespace / (quota_count_limit_per_namespace > 0) > 0.8
        for: 5m
        labels: {severity: major, alarm: "13008"}
        annotations:
          summary: "/{{ $labels.key }} uses {{ $value | humanizePercentage }} of the znodes that its quota allows"
      - alert: ALM-13009 ZooKeeper znode capacity usage exceeds the threshold
        expr: quota_bytes_usage_per_namespace / (quota_bytes_limit_per_namespace > 0) > 0.8
        for: 5m
        labels: {severity: major, alarm: "13009"}
        annotations:
          summary: "/{{ $labels.key }} uses {{ $value | humanizePercentage }} of the bytes that its quota allows"
      - alert: ALM-13011 ZooKeeper log synchronization is slow
        expr: fsynctime{quantile="0.5"} > 1000
        for: 2m
        labels: {severity: major, alarm: "13011"}
        annotations:
          summary: "Half of the log syncs of {{ $labels.instance }} take longer than {{ $value }} ms: check the disk that holds dataLogDir"
      - alert: ALM-25500 Kerberos logins fail
        expr: sum by (job, instance) (rate(oxkeeper_login_refusals{reason=~"KRB_.*"}[5m])) > 0.2
        for: 5m
        labels: {severity: major, alarm: "25500"}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value }} Kerberos authentications per second: run oxkeeper doctor to find the cause"
      - alert: ALM-12012 Clocks differ
        expr: abs(oxkeeper_client_clock_skew_ms) > 60000
        labels: {severity: major, alarm: "12012"}
        annotations:
          summary: "A client's clock is {{ $value }} ms off {{ $labels.instance }}'s: check NTP, because authentication fails at 300 s"
      - alert: ALM-12055 Certificate is about to expire
        expr: oxkeeper_certificate_expiry_seconds < 30 * 86400 and oxkeeper_certificate_expiry_seconds > 0
        labels: {severity: minor, alarm: "12055"}
        annotations:
          summary: "The certificate of the {{ $labels.port }} port of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: ALM-12054 Certificate is invalid
        expr: oxkeeper_certificate_expiry_seconds <= 0
        labels: {severity: major, alarm: "12054"}
        annotations:
          summary: "The certificate of the {{ $labels.port }} port of {{ $labels.instance }} has expired"
      - alert: ALM-12200 Password is about to expire
        expr: oxkeeper_keytab_expiry_seconds < 15 * 86400 and oxkeeper_keytab_expiry_seconds > 0
        labels: {severity: minor, alarm: "12200"}
        annotations:
          summary: "The key of {{ $labels.principal }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: ALM-12206 Password has expired
        expr: oxkeeper_keytab_expiry_seconds <= 0
        labels: {severity: major, alarm: "12206"}
        annotations:
          summary: "The key of {{ $labels.principal }} at {{ $labels.instance }} is older than the realm allows"

  - name: oxkeeper
    rules:
      - alert: OxkeeperNoLeader
        expr: count by (job) (oxkeeper_serving) unless count by (job) (oxkeeper_mode{mode=~"leader|standalone"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader"
      - alert: OxkeeperTwoLeaders
        expr: count by (job) (oxkeeper_mode{mode="leader"}) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} members of {{ $labels.job }} claim to be the leader: one may be partitioned, or the job may cover two ensembles"
      - alert: OxkeeperFollowerMissing
        expr: quorum_size - 1 - on (job, instance) synced_followers > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} followers of {{ $labels.job }} are not in sync with their leader"
      - alert: OxkeeperQuorumAtItsEdge
        expr: synced_followers < on (job, instance) (floor(quorum_size / 2) + 0.5) and quorum_size > 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "One more failure would break the quorum of {{ $labels.job }}"
      - alert: OxkeeperQuorumSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(oxkeeper_stage_seconds_bucket{stage="quorum"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Commits at {{ $labels.instance }} wait {{ $value }} s for followers (99th percentile)"
      - alert: OxkeeperFsyncSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(oxkeeper_stage_seconds_bucket{stage="fsync"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Log syncs at {{ $labels.instance }} take {{ $value }} s (99th percentile)"
      - alert: OxkeeperQueueLong
        expr: outstanding_requests > 1000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are queued at {{ $labels.instance }}"
      - alert: OxkeeperSlowOperations
        expr: sum by (job, instance) (increase(oxkeeper_slow_operations[5m])) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests at {{ $labels.instance }} took longer than slow.operations.thresholdMs; its log lists them"
      - alert: OxkeeperDigestMismatch
        expr: increase(digest_mismatches_count[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The tree of {{ $labels.instance }} differed from the ensemble's; it has left its role and is resynchronizing"
      - alert: OxkeeperStorageFailed
        expr: unrecoverable_error_count > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can no longer acknowledge writes: see its log for the cause"
      - alert: OxkeeperMemberRelearns
        expr: oxkeeper_relearning > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no data that it can trust and no leader to synchronize from: check that a majority of the other members is serving"
      - alert: OxkeeperLeaderRefused
        expr: oxkeeper_leader_refused > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has committed transactions that the leader lacks: its log says how to keep them"
      - alert: OxkeeperDiskStalled
        expr: oxkeeper_disk_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is not responding: check the devices that hold dataDir and dataLogDir"
      - alert: OxkeeperFilesWereDamaged
        expr: oxkeeper_damaged_sets_kept > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has set damaged files aside and resynchronized: check its disk, then remove version-2.damaged-*"
      - alert: OxkeeperDiskFillsUp
        expr: oxkeeper_disk_free_bytes / oxkeeper_disk_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.dir }} disk of {{ $labels.instance }} is free"
      - alert: OxkeeperMemoryFillsUp
        expr: oxkeeper_memory_data_bytes / (oxkeeper_memory_data_max_bytes > 0) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Znodes take {{ $value | humanizePercentage }} of the memory that {{ $labels.instance }} has for them"
      - alert: OxkeeperMemoryFull
        expr: increase(oxkeeper_memory_refused_writes[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes that add data: delete znodes or add memory"
      - alert: OxkeeperAuditFails
        expr: oxkeeper_audit_unwritable > 0 or increase(oxkeeper_audit_lost[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The audit log of {{ $labels.instance }} is incomplete"
      - alert: OxkeeperLimitRefuses
        expr: increase(oxkeeper_limit_refused[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests that are over limit.{{ $labels.limit }}: its log names the client"
      - alert: OxkeeperLimitDelays
        expr: increase(oxkeeper_limit_delayed[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps slowing down a client that is over limit.{{ $labels.limit }}: its log names the client"
      - alert: OxkeeperNearMaxBuffer
        expr: >
          oxkeeper_largest_data_bytes / ignoring (path) group_left oxkeeper_max_buffer_bytes >= 0.8
          or oxkeeper_longest_list_bytes / ignoring (path) group_left oxkeeper_max_buffer_bytes >= 0.8
        labels: {severity: warning}
        annotations:
          summary: "Data or children of {{ $labels.path }} take {{ $value | humanizePercentage }} of jute.maxbuffer"
      - alert: OxkeeperStandbySiteLags
        expr: oxkeeper_site_lag_seconds >= 10 or oxkeeper_site_lag_transactions >= 100000
        for: 1m
        labels: {severity: major}
        annotations:
          summary: "{{ $labels.instance }} is behind the active site: a promotion would lose those writes"
      - alert: OxkeeperStandbySiteAway
        expr: max by (job) (oxkeeper_site_standby_away) > 0
        for: 5m
        labels: {severity: major}
        annotations:
          summary: "{{ $value }} members of the standby site of {{ $labels.job }} are not following the leader"
      - alert: OxkeeperSiteUnconfirmed
        expr: oxkeeper_site_unconfirmed > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not vote, because the other site may have been promoted: see oxkeeper promote --dry-run"
      - alert: OxkeeperBothSitesLead
        expr: count by (job) (count_values by (job) ("generation", oxkeeper_site_generation and on (job, instance) oxkeeper_mode{mode="leader"})) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Both sites of {{ $labels.job }} accept writes: stop the one with the lower oxkeeper_site_generation"
      - alert: OxkeeperLoginsRefused
        expr: sum by (job, instance, reason) (increase(oxkeeper_login_refusals[10m])) > 50
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused {{ $value }} authentication attempts: {{ $labels.reason }}"
      - alert: OxkeeperTlsFilesUnusable
        expr: increase(oxkeeper_tls_reload_failures[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not use changed TLS files; the old ones are in use"
      - alert: OxkeeperRightsSuspended
        expr: oxkeeper_skip_acl_enabled > 0 or oxkeeper_super_digest_enabled > 0 or oxkeeper_rescue_sessions > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: ACLs are not checked (skipACL), or super user access is enabled (superDigest, rescue)"
      - alert: OxkeeperSecretsReadable
        expr: oxkeeper_secrets_readable_by_others > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} files with secrets at {{ $labels.instance }} are readable by other users"
      - alert: OxkeeperPasswordsWithoutTls
        expr: increase(oxkeeper_digest_md5_without_tls[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} authenticate with DIGEST-MD5 without TLS"

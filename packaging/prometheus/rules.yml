# Alert rules for Oxkeeper. alerts.md in the manual explains each alert and its remedy.
#
# Scrape each ensemble as one job. ZooKeeper and other programs export some of the same metric names, so rules on those
# names end with `and on (job, instance) oxkeeper_serving`. Group `mrs` has the alarms of FusionInsight MRS under their
# MRS numbers. They apply to every site, and need the recording rules of the first group.
groups:
  - name: oxkeeper
    rules:
      # `up` of the targets that run Oxkeeper. A dead target exports nothing, so the rule remembers it through its own
      # earlier results, for as long as it stays down.
      - record: oxkeeper:up
        expr: >
          (up and on (job, instance) oxkeeper_serving)
          or (up == 0 and on (job, instance) count_over_time(oxkeeper:up[1d]))
      # The members that serve under a leader. The last line adds a ZooKeeper leader, for a migration.
      - record: oxkeeper:has_leader
        expr: >
          (oxkeeper_serving == 1 unless on (job, instance) (oxkeeper_mode{mode="read-only"} or oxkeeper_cut_off > 0))
          or (synced_followers >= bool 0 unless on (job, instance) oxkeeper_serving)
      # The series of these two counters appear with their first event, which increase() does not count. The whole value
      # counts if the server has started within the window, or did not export the series at its beginning.
      - record: oxkeeper:quota_refusals:increase10m
        expr: >
          (
            (quota_exceeded_error_per_namespace and on (job, instance) uptime < 10 * 60 * 1000)
            or ((quota_exceeded_error_per_namespace unless quota_exceeded_error_per_namespace offset 10m)
              and on (job, instance) uptime offset 10m)
            or increase(quota_exceeded_error_per_namespace[10m])
          ) and on (job, instance) oxkeeper_serving
      - record: oxkeeper:slow_operations:increase5m
        expr: >
          (
            (oxkeeper_slow_operations and on (job, instance) uptime < 5 * 60 * 1000)
            or ((oxkeeper_slow_operations unless oxkeeper_slow_operations offset 5m)
              and on (job, instance) uptime offset 5m)
            or increase(oxkeeper_slow_operations[5m])
          ) and on (job, instance) oxkeeper_serving
      # After an outage, sessions can expire before the first scrape. ZooKeeper's uptime also restarts with each election.
      - record: oxkeeper:expired_sessions:increase5m
        expr: >
          sum by (job) (
            (stale_sessions_expired and on (job, instance) uptime < 5 * 60 * 1000 and on (job, instance) oxkeeper_serving)
            or increase(stale_sessions_expired[5m])
          ) and on (job) oxkeeper:up
      # In a fast crash loop, `uptime` is as likely to rise as to fall between two scrapes. It is used only if the start
      # time shows nothing, as on a host without /proc.
      - record: oxkeeper:restarts:30m
        expr: (changes(process_start_time_seconds[30m]) > 0 or resets(uptime[30m])) and on (job, instance) oxkeeper:up

      - alert: OxkeeperNoLeader
        expr: count by (job) (oxkeeper_serving) unless count by (job) (oxkeeper:has_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepernoleader
      - alert: OxkeeperMemberDown
        expr: oxkeeper:up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemberdown
      - alert: OxkeeperMemberOutOfSync
        expr: >
          ((oxkeeper_serving unless on (job, instance) oxkeeper:has_leader) or oxkeeper_lagging > 0)
          and on (job) oxkeeper:has_leader
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running, but is not in sync with the leader: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemberoutofsync
      - alert: OxkeeperMemberRestarts
        expr: oxkeeper:restarts:30m >= 3 < 6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value | printf `%.0f` }} times in 30 minutes: unless that was planned, read its log"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemberrestarts
      - alert: OxkeeperMemberRestarts
        expr: oxkeeper:restarts:30m >= 6
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting, at least {{ $value | printf `%.0f` }} times in 30 minutes: its log gives the cause"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemberrestarts
      # Checks that run zkCli.sh leave sessions to expire all day, so a burst must also stand out from the previous hour.
      - alert: OxkeeperSessionsExpire
        expr: >
          oxkeeper:expired_sessions:increase5m >= 10
          unless oxkeeper:expired_sessions:increase5m < 3 * 300 * sum by (job) (rate(stale_sessions_expired[1h] offset 5m))
        labels: {severity: warning}
        annotations:
          summary: "About {{ $value | printf `%.0f` }} sessions of {{ $labels.job }} have expired in 5 minutes: run oxkeeper status --ensemble, and oxkeeper history for the reasons"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepersessionsexpire
      - alert: OxkeeperFollowerMissing
        expr: quorum_size - 1 - on (job, instance) synced_followers > 0 and on (job, instance) oxkeeper_serving
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} is missing {{ $value | printf `%.0f` }} of its followers: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperfollowermissing
      - alert: OxkeeperQuorumAtItsEdge
        expr: >
          synced_followers < on (job, instance) (floor(quorum_size / 2) + 0.5) and quorum_size > 2
          and on (job, instance) oxkeeper_serving
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "One more failure would break the quorum of {{ $labels.job }}: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperquorumatitsedge
      - alert: OxkeeperFrequentElections
        expr: max by (job) (increase(election_time_count[15m]) and on (job, instance) oxkeeper_serving) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps electing leaders: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperfrequentelections
      - alert: OxkeeperTwoLeaders
        expr: count by (job) (oxkeeper_mode{mode="leader"}) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | printf `%.0f` }} members of {{ $labels.job }} claim to be the leader: one may be partitioned, or the job may cover two ensembles"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepertwoleaders
      - alert: OxkeeperProblem
        expr: >
          oxkeeper_problem{
            kind!~"cut_off|lagging|relearning|leader_refused|site_unconfirmed|site_lagging|requests_queued",
            kind!~"disk_stalled|disk_low|damaged_files_kept|memory_low|znode_near_limit|audit_unwritable",
            kind!~"authentication_unavailable|keytab_rejected|acls_disabled|secrets_exposed",
            kind!~"certificate_rejected|certificate_expiring|certificate_expired"
          } > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.kind }}: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperproblem
      - alert: OxkeeperBackupTooOld
        expr: min by (job) (oxkeeper_backup_age_seconds) > 2 * 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has no recent backup"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperbackuptooold
      # A new machine exports no backup age, so only the earlier samples show that this ensemble had backups.
      - alert: OxkeeperBackupsStopped
        expr: >
          (count by (job) (oxkeeper_serving) unless count by (job) (oxkeeper_backup_age_seconds))
          and on (job) count_over_time(oxkeeper_backup_age_seconds[14d])
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} had scheduled backups, but no running member takes them now"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperbackupsstopped
      - alert: OxkeeperDigestMismatch
        expr: >
          (increase(digest_mismatches_count[1h]) > 0 or (digest_mismatches_count > 0 and uptime < 3600 * 1000))
          and on (job, instance) oxkeeper_serving
        labels: {severity: critical}
        annotations:
          summary: "The tree of {{ $labels.instance }} differed from the ensemble's; it has left its role and is resynchronizing"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperdigestmismatch
      - alert: OxkeeperMemberRelearns
        expr: oxkeeper_relearning > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no data that it can trust and no leader to synchronize from: check that a majority of the other members is serving"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemberrelearns
      - alert: OxkeeperLeaderRefused
        expr: oxkeeper_leader_refused > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has committed transactions that the leader lacks: its log says how to keep them"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperleaderrefused
      - alert: OxkeeperFilesWereDamaged
        expr: oxkeeper_damaged_sets_kept > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has set damaged files aside and resynchronized: check its disk, then remove version-2.damaged-*"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperfilesweredamaged
      - alert: OxkeeperDiskStalled
        expr: oxkeeper_disk_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is not responding: check the devices that hold dataDir and dataLogDir"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperdiskstalled
      - alert: OxkeeperFsyncSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(oxkeeper_stage_seconds_bucket{stage="fsync"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Log syncs at {{ $labels.instance }} take {{ $value | printf `%.1f` }} s (99th percentile)"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperfsyncslow
      - alert: OxkeeperQuorumSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(oxkeeper_stage_seconds_bucket{stage="quorum"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Commits at {{ $labels.instance }} wait {{ $value | printf `%.1f` }} s for followers (99th percentile)"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperquorumslow
      - alert: OxkeeperQueueLong
        expr: outstanding_requests > 1000 and on (job, instance) oxkeeper_serving
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | printf `%.0f` }} requests are queued at {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperqueuelong
      - alert: OxkeeperSlowOperations
        expr: sum by (job, instance) (oxkeeper:slow_operations:increase5m) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | printf `%.0f` }} requests at {{ $labels.instance }} took longer than slow.operations.thresholdMs; its log lists them"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperslowoperations
      - alert: OxkeeperDiskFillsUp
        expr: oxkeeper_disk_free_bytes / oxkeeper_disk_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.dir }} disk of {{ $labels.instance }} is free"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperdiskfillsup
      - alert: OxkeeperMemoryFillsUp
        expr: oxkeeper_memory_data_bytes / (oxkeeper_memory_data_max_bytes > 0) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Znodes take {{ $value | humanizePercentage }} of the memory that {{ $labels.instance }} has for them"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemoryfillsup
      - alert: OxkeeperMemoryFull
        expr: increase(oxkeeper_memory_refused_writes[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes that add data: delete znodes or add memory"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepermemoryfull
      - alert: OxkeeperNearMemoryLimit
        expr: process_resident_memory_bytes / (oxkeeper_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepernearmemorylimit
      - alert: OxkeeperWatchesRefused
        expr: increase(oxkeeper_memory_refused_watches[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no memory left for watches"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperwatchesrefused
      - alert: OxkeeperNearFileLimit
        expr: >
          open_file_descriptor_count / (max_file_descriptor_count > 0) > 0.8
          and on (job, instance) oxkeeper_serving
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepernearfilelimit
      - alert: OxkeeperNearMaxBuffer
        expr: >
          oxkeeper_largest_data_bytes / ignoring (path) group_left oxkeeper_max_buffer_bytes >= 0.8
          or oxkeeper_longest_list_bytes / ignoring (path) group_left oxkeeper_max_buffer_bytes >= 0.8
        labels: {severity: warning}
        annotations:
          summary: "Data or children of {{ $labels.path }} take {{ $value | humanizePercentage }} of jute.maxbuffer"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepernearmaxbuffer
      # The gauge remembers five minutes, so a single burst does not last long enough.
      - alert: OxkeeperClientsTurnedAway
        expr: oxkeeper_turned_away_addresses{cause!~"handshake|policy"} >= 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps turning away clients on several hosts ({{ $labels.cause }}): run oxkeeper status --ensemble there, as root"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperclientsturnedaway
      - alert: OxkeeperLimitRefuses
        expr: increase(oxkeeper_limit_refused[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests that are over limit.{{ $labels.limit }}: its log names the client"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperlimitrefuses
      - alert: OxkeeperLimitDelays
        expr: increase(oxkeeper_limit_delayed[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps slowing down a client that is over limit.{{ $labels.limit }}: its log names the client"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperlimitdelays
      - alert: OxkeeperAuthenticationUnavailable
        expr: oxkeeper_problem{kind="authentication_unavailable"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "New clients cannot authenticate at {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperauthenticationunavailable
      - alert: OxkeeperTlsFilesUnusable
        expr: oxkeeper_problem{kind="certificate_rejected"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not use changed TLS files; the old ones are in use"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepertlsfilesunusable
      - alert: OxkeeperKeytabUnusable
        expr: oxkeeper_problem{kind="keytab_rejected"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not use a changed keytab; the old keys are in use"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperkeytabunusable
      - alert: OxkeeperLoginsRefused
        expr: sum by (job, instance, reason) (increase(oxkeeper_login_refusals[10m])) > 50
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused {{ $value | printf `%.0f` }} authentication attempts: {{ $labels.reason }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperloginsrefused
      - alert: OxkeeperPasswordsWithoutTls
        expr: increase(oxkeeper_digest_md5_without_tls[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} authenticate with DIGEST-MD5 without TLS"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperpasswordswithouttls
      - alert: OxkeeperAuditFails
        expr: oxkeeper_audit_unwritable > 0 or increase(oxkeeper_audit_lost[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The audit log of {{ $labels.instance }} is incomplete"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperauditfails
      - alert: OxkeeperRightsSuspended
        expr: oxkeeper_skip_acl_enabled > 0 or oxkeeper_super_digest_enabled > 0 or oxkeeper_rescue_sessions > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: ACLs are not checked (skipACL), or super user access is enabled (superDigest, rescue)"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperrightssuspended
      - alert: OxkeeperSecretsReadable
        expr: oxkeeper_secrets_readable_by_others > 0
        labels: {severity: warning}
        annotations:
          summary: "Other users can read {{ $value | printf `%.0f` }} of the files with secrets at {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepersecretsreadable
      - alert: OxkeeperStandbySiteLags
        expr: oxkeeper_site_lag_seconds >= 10 or oxkeeper_site_lag_transactions >= 100000
        for: 1m
        labels: {severity: major}
        annotations:
          summary: "{{ $labels.instance }} is behind the active site: a promotion would lose those writes"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperstandbysitelags
      - alert: OxkeeperStandbySiteAway
        expr: max by (job) (oxkeeper_site_standby_away) > 0
        for: 5m
        labels: {severity: major}
        annotations:
          summary: "The standby site of {{ $labels.job }} is missing {{ $value | printf `%.0f` }} of its members: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperstandbysiteaway
      - alert: OxkeeperSiteUnconfirmed
        expr: oxkeeper_site_unconfirmed > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not vote, because the other site may have been promoted: see oxkeeper promote --dry-run"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeepersiteunconfirmed
      - alert: OxkeeperBothSitesLead
        expr: count by (job) (count_values by (job) ("generation", oxkeeper_site_generation and on (job, instance) oxkeeper_mode{mode="leader"})) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Both sites of {{ $labels.job }} accept writes: stop the one with the lower oxkeeper_site_generation"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#oxkeeperbothsiteslead

  - name: mrs
    rules:
      - alert: ALM-12012 Clocks differ
        expr: abs(oxkeeper_client_clock_skew_ms) > 60000
        labels: {severity: major, alarm: "12012"}
        annotations:
          summary: "A client's clock is {{ $value | printf `%.0f` }} ms off {{ $labels.instance }}'s: check NTP, because authentication fails at 300 s"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-12012
      - alert: ALM-12054 Certificate is invalid
        expr: oxkeeper_certificate_expiry_seconds <= 0
        labels: {severity: major, alarm: "12054"}
        annotations:
          summary: "The certificate of the {{ $labels.port }} port of {{ $labels.instance }} has expired"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-12054
      - alert: ALM-12055 Certificate is about to expire
        expr: >
          oxkeeper_certificate_expiry_seconds < 30 * 86400 and oxkeeper_certificate_expiry_seconds > 0
          and on (job, instance) oxkeeper_problem{kind="certificate_expiring"} > 0
        labels: {severity: minor, alarm: "12055"}
        annotations:
          summary: "The certificate of the {{ $labels.port }} port of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-12055
      - alert: ALM-12200 Password is about to expire
        expr: oxkeeper_keytab_expiry_seconds < 15 * 86400 and oxkeeper_keytab_expiry_seconds > 0
        labels: {severity: minor, alarm: "12200"}
        annotations:
          summary: "The key of {{ $labels.principal }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-12200
      - alert: ALM-12206 Password has expired
        expr: oxkeeper_keytab_expiry_seconds <= 0
        labels: {severity: major, alarm: "12206"}
        annotations:
          summary: "The key of {{ $labels.principal }} at {{ $labels.instance }} is older than the realm allows"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-12206
      - alert: ALM-13000 ZooKeeper service unavailable
        expr: >
          count by (job) (oxkeeper:up) unless count by (job) (
            oxkeeper:has_leader unless on (job, instance) oxkeeper_problem{kind="authentication_unavailable"} > 0
          )
        for: 1m
        labels: {severity: critical, alarm: "13000"}
        annotations:
          summary: "No member of {{ $labels.job }} can serve clients: run oxkeeper status --ensemble"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13000
      - alert: ALM-13001 Available ZooKeeper connections are insufficient
        expr: increase(connection_rejected[5m]) > 0 and on (job, instance) oxkeeper_serving
        labels: {severity: major, alarm: "13001"}
        annotations:
          summary: "{{ $labels.instance }} refuses connections ({{ $value | printf `%.0f` }} in 5 minutes): a limit (maxClientCnxns, maxCnxns) is reached"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13001
      - alert: ALM-13005 Quota of a ZooKeeper component
        expr: oxkeeper:quota_refusals:increase10m > 0
        labels: {severity: minor, alarm: "13005"}
        annotations:
          summary: "{{ $labels.instance }} refused writes below /{{ $labels.key }}: its quota is used up"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13005
      - alert: ALM-13007 Available ZooKeeper client connections are insufficient
        expr: oxkeeper_connection_limit_ratio > 0.8
        for: 5m
        labels: {severity: minor, alarm: "13007"}
        annotations:
          summary: "Clients of {{ $labels.instance }} use {{ $value | humanizePercentage }} of {{ $labels.limit }}"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13007
      - alert: ALM-13008 ZooKeeper znode quantity usage exceeds the threshold
        expr: >
          quota_count_usage_per_namespace / (quota_count_limit_per_namespace > 0) > 0.8
          and on (job, instance) oxkeeper_serving
        for: 5m
        labels: {severity: major, alarm: "13008"}
        annotations:
          summary: "/{{ $labels.key }} uses {{ $value | humanizePercentage }} of the znodes that its quota allows"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13008
      - alert: ALM-13009 ZooKeeper znode capacity usage exceeds the threshold
        expr: >
          quota_bytes_usage_per_namespace / (quota_bytes_limit_per_namespace > 0) > 0.8
          and on (job, instance) oxkeeper_serving
        for: 5m
        labels: {severity: major, alarm: "13009"}
        annotations:
          summary: "/{{ $labels.key }} uses {{ $value | humanizePercentage }} of the bytes that its quota allows"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13009
      - alert: ALM-13011 ZooKeeper log synchronization is slow
        expr: rate(fsynctime_sum[5m]) / rate(fsynctime_count[5m]) > 1000 and on (job, instance) oxkeeper_serving
        for: 5m
        labels: {severity: major, alarm: "13011"}
        annotations:
          summary: "Log syncs at {{ $labels.instance }} take {{ $value | printf `%.0f` }} ms on average: check the disk that holds dataLogDir"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-13011
      - alert: ALM-25500 Kerberos logins fail
        expr: sum by (job, instance) (rate(oxkeeper_login_refusals{reason=~"KRB_.*"}[5m])) > 0.2
        for: 5m
        labels: {severity: major, alarm: "25500"}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | printf `%.1f` }} Kerberos authentications per second: run oxkeeper doctor to find the cause"
          runbook_url: file:///usr/share/doc/oxkeeper/alerts.md#alm-25500

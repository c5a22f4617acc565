# Tests of rules.yml: promtool test rules tests.yml
rule_files: [rules.yml]
evaluation_interval: 30s
tests:
  # A member goes down: the alerts for a down server, a missing follower and a quorum with no spare member fire.
  - interval: 30s
    input_series:
      - {series: 'up{job="zk",instance="a"}', values: '1x20'}
      - {series: 'up{job="zk",instance="b"}', values: '1x4 0x16'}
      - {series: 'oxkeeper_serving{job="zk",instance="a"}', values: '1x20'}
      - {series: 'oxkeeper_serving{job="zk",instance="b"}', values: '1x4 _x16'}
      - {series: 'oxkeeper_serving{job="zk",instance="c"}', values: '1x20'}
      - {series: 'oxkeeper_mode{job="zk",instance="a",mode="leader"}', values: '1x20'}
      - {series: 'quorum_size{job="zk",instance="a"}', values: '3x20'}
      - {series: 'synced_followers{job="zk",instance="a"}', values: '2x4 1x16'}
    alert_rule_test:
      - eval_time: 1m
        alertname: ZooKeeper server is down
      - eval_time: 5m
        alertname: ZooKeeper server is down
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: b}, exp_annotations: {summary: b cannot be scraped, description: No metrics from b of job zk.}}]
      - eval_time: 9m
        alertname: OxkeeperFollowerMissing
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: 1 followers of zk are not in sync with their leader}}]
      - eval_time: 5m
        alertname: OxkeeperQuorumAtItsEdge
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: a}, exp_annotations: {summary: One more failure would break the quorum of zk}}]
      - eval_time: 9m
        alertname: ALM-13000 ZooKeeper service unavailable
      - eval_time: 9m
        alertname: OxkeeperNoLeader
  # There is no leader, and too few members are serving.
  - interval: 30s
    input_series:
      - {series: 'up{job="zk",instance="a"}', values: '1x20'}
      - {series: 'oxkeeper_serving{job="zk",instance="a"}', values: '0x20'}
      - {series: 'quorum_size{job="zk",instance="a"}', values: '3x20'}
      - {series: 'oxkeeper_mode{job="zk",instance="a",mode="read-only"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: OxkeeperNoLeader
        exp_alerts: [{exp_labels: {severity: critical, job: zk}, exp_annotations: {summary: zk has no leader}}]
      - eval_time: 3m
        alertname: ALM-13000 ZooKeeper service unavailable
        exp_alerts: [{exp_labels: {severity: critical, alarm: "13000", job: zk}, exp_annotations: {summary: Fewer members of zk are serving than a quorum needs}}]
  # Certificates and keys that expire.
  - interval: 1m
    input_series:
      - {series: 'oxkeeper_certificate_expiry_seconds{job="zk",instance="a",port="client"}', values: '5000000 1400000 0x5'}
      - {series: 'oxkeeper_keytab_expiry_seconds{job="zk",instance="a",principal="zookeeper/h@R"}', values: '7200-3600x10'}
    alert_rule_test:
      - eval_time: 0m
        alertname: ALM-12055 Certificate is about to expire
      - eval_time: 1m
        alertname: ALM-12055 Certificate is about to expire
        exp_alerts: [{exp_labels: {severity: minor, alarm: "12055", job: zk, instance: a, port: client}, exp_annotations: {summary: "The certificate of the client port of a expires in 16d 4h 53m 20s"}}]
      - eval_time: 2m
        alertname: ALM-12054 Certificate is invalid
        exp_alerts: [{exp_labels: {severity: major, alarm: "12054", job: zk, instance: a, port: client}, exp_annotations: {summary: The certificate of the client port of a has expired}}]
      - eval_time: 1m
        alertname: ALM-12200 Password is about to expire
        exp_alerts: [{exp_labels: {severity: minor, alarm: "12200", job: zk, instance: a, principal: zookeeper/h@R}, exp_annotations: {summary: "The key of zookeeper/h@R at a expires in 1h 0m 0s"}}]
      - eval_time: 3m
        alertname: ALM-12206 Password has expired
        exp_alerts: [{exp_labels: {severity: major, alarm: "12206", job: zk, instance: a, principal: zookeeper/h@R}, exp_annotations: {summary: The key of zookeeper/h@R at a is older than the realm allows}}]
  # Quotas: a limit of -1 means none.
  - interval: 30s
    input_series:
      - {series: 'quota_count_usage_per_namespace{job="zk",instance="a",key="hbase"}', values: '90x20'}
      - {series: 'quota_count_limit_per_namespace{job="zk",instance="a",key="hbase"}', values: '100x20'}
      - {series: 'quota_count_usage_per_namespace{job="zk",instance="a",key="free"}', values: '90x20'}
      - {series: 'quota_count_limit_per_namespace{job="zk",instance="a",key="free"}', values: '-1x20'}
    alert_rule_test:
      - eval_time: 8m
        alertname: ALM-13008 ZooKeeper znode quantity usage exceeds the threshold
        exp_alerts: [{exp_labels: {severity: major, alarm: "13008", job: zk, instance: a, key: hbase}, exp_annotations: {summary: /hbase uses 90% of the znodes that its quota allows}}]
  # Two sites that are cut off from each other, and a long list of children.
  - interval: 30s
    input_series:
      - {series: 'oxkeeper_site_lag_seconds{job="zk",instance="b"}', values: '0+30x4 0x6'}
      - {series: 'oxkeeper_site_generation{job="zk",instance="a"}', values: '0x10'}
      - {series: 'oxkeeper_site_generation{job="zk",instance="b"}', values: '0x4 1x6'}
      - {series: 'oxkeeper_mode{job="zk",instance="a",mode="leader"}', values: '1x10'}
      - {series: 'oxkeeper_mode{job="zk",instance="b",mode="leader"}', values: '_x5 1x6'}
      - {series: 'oxkeeper_longest_list_bytes{job="zk",instance="a",path="/rmstore"}', values: '900x10'}
      - {series: 'oxkeeper_largest_data_bytes{job="zk",instance="a",path="/solr"}', values: '700x10'}
      - {series: 'oxkeeper_max_buffer_bytes{job="zk",instance="a"}', values: '1000x10'}
    alert_rule_test:
      - eval_time: 2m
        alertname: OxkeeperStandbySiteLags
        exp_alerts: [{exp_labels: {severity: major, job: zk, instance: b}, exp_annotations: {summary: "b is behind the active site: a promotion would lose those writes"}}]
      - {eval_time: 2m, alertname: OxkeeperBothSitesLead, exp_alerts: []}
      - eval_time: 5m
        alertname: OxkeeperBothSitesLead
        exp_alerts: [{exp_labels: {severity: critical, job: zk}, exp_annotations: {summary: "Both sites of zk accept writes: stop the one with the lower oxkeeper_site_generation"}}]
      - eval_time: 1m
        alertname: OxkeeperNearMaxBuffer
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a, path: /rmstore}, exp_annotations: {summary: Data or children of /rmstore take 90% of jute.maxbuffer}}]
  # The rules of ZooKeeper's documentation.
  - interval: 30s
    input_series:
      - {series: 'znode_count{job="zk",instance="a"}', values: '2000000x20'}
      - {series: 'election_time_count{job="zk",instance="a"}', values: '1x4 2x16'}
      - {series: 'fsynctime_sum{job="zk",instance="a"}', values: '0+6000x20'}
      - {series: 'jvm_memory_bytes_used{job="zk",instance="a",area="heap"}', values: '90x40'}
      - {series: 'jvm_memory_bytes_max{job="zk",instance="a",area="heap"}', values: '100x40'}
    alert_rule_test:
      - eval_time: 3m
        alertname: create too many znodes
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: a holds 2e+06 znodes}}]
      - eval_time: 5m
        alertname: a leader election happens
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: a took part in an election}}]
      - eval_time: 5m
        alertname: fsync time is too long
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: a spends 200 ms per second syncing its log}}]
      - eval_time: 10m
        alertname: JvmMemoryFillingUp
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a, area: heap}, exp_annotations: {summary: a uses 90% of its memory limit}}]
  # Memory for znodes. It is unlimited on b.
  - interval: 30s
    input_series:
      - {series: 'oxkeeper_memory_data_bytes{job="zk",instance="a"}', values: '90x20'}
      - {series: 'oxkeeper_memory_data_max_bytes{job="zk",instance="a"}', values: '100x20'}
      - {series: 'oxkeeper_memory_data_bytes{job="zk",instance="b"}', values: '90x20'}
      - {series: 'oxkeeper_memory_data_max_bytes{job="zk",instance="b"}', values: '0x20'}
      - {series: 'oxkeeper_memory_refused_writes{job="zk",instance="a"}', values: '0x4 1x16'}
    alert_rule_test:
      - eval_time: 4m
        alertname: OxkeeperMemoryFillsUp
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: Znodes take 90% of the memory that a has for them}}]
      - eval_time: 4m
        alertname: OxkeeperMemoryFull
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: a}, exp_annotations: {summary: "a refuses writes that add data: delete znodes or add memory"}}]
  # Audit and rights.
  - interval: 30s
    input_series:
      - {series: 'oxkeeper_audit_unwritable{job="zk",instance="a"}', values: '0x4 1x16'}
      - {series: 'oxkeeper_skip_acl_enabled{job="zk",instance="a"}', values: '1x60'}
      - {series: 'oxkeeper_disk_free_bytes{job="zk",instance="a",dir="log"}', values: '5x20'}
      - {series: 'oxkeeper_disk_total_bytes{job="zk",instance="a",dir="log"}', values: '100x20'}
      - {series: 'oxkeeper_relearning{job="zk",instance="a"}', values: '1x10 0x50'}
      - {series: 'oxkeeper_relearning{job="zk",instance="b"}', values: '1x60'}
      - {series: 'oxkeeper_disk_stalled{job="zk",instance="a"}', values: '0x10 1x50'}
      - {series: 'oxkeeper_leader_refused{job="zk",instance="a"}', values: '0x10 1x50'}
      - {series: 'oxkeeper_damaged_sets_kept{job="zk",instance="a"}', values: '0x10 1x50'}
    alert_rule_test:
      - eval_time: 15m
        alertname: OxkeeperMemberRelearns
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: b}, exp_annotations: {summary: "b has no data that it can trust and no leader to synchronize from: check that a majority of the other members is serving"}}]
      - eval_time: 15m
        alertname: OxkeeperDiskStalled
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: a}, exp_annotations: {summary: "The disk of a is not responding: check the devices that hold dataDir and dataLogDir"}}]
      - eval_time: 15m
        alertname: OxkeeperLeaderRefused
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: a}, exp_annotations: {summary: "a has committed transactions that the leader lacks: its log says how to keep them"}}]
      - eval_time: 15m
        alertname: OxkeeperFilesWereDamaged
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: "a has set damaged files aside and resynchronized: check its disk, then remove version-2.damaged-*"}}]
      - eval_time: 4m
        alertname: OxkeeperAuditFails
        exp_alerts: [{exp_labels: {severity: critical, job: zk, instance: a}, exp_annotations: {summary: The audit log of a is incomplete}}]
      - eval_time: 20m
        alertname: OxkeeperRightsSuspended
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a}, exp_annotations: {summary: "a: ACLs are not checked (skipACL), or super user access is enabled (superDigest, rescue)"}}]
      - eval_time: 8m
        alertname: OxkeeperDiskFillsUp
        exp_alerts: [{exp_labels: {severity: warning, job: zk, instance: a, dir: log}, exp_annotations: {summary: 5% of the log disk of a is free}}]

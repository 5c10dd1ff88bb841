# Prometheus alert rules for slotwire. docs/operations/alerts.md has the setup and a runbook entry for each alert.
# SlotwireNodeDown expects the scrape job to be named "slotwire". The thresholds are starting points.
groups:
  - name: slotwire-availability
    rules:
      - alert: SlotwireNodeDown
        expr: up{job="slotwire"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirenodedown

      - alert: SlotwireLinkDown
        expr: slotwire_link_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The NIC of {{ $labels.instance }} has no link."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirelinkdown

      - alert: SlotwireBondDegraded
        expr: slotwire_bond_degraded == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The bond of {{ $labels.instance }} has lost a member."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirebonddegraded

      - alert: SlotwireTransmitStalled
        expr: increase(slotwire_port_tx_stalls_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A transmit queue of {{ $labels.instance }} has stalled."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiretransmitstalled

      - alert: SlotwireNicReset
        expr: increase(slotwire_port_resets_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reset its NIC."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirenicreset

      - alert: SlotwireOffloadRefused
        expr: slotwire_port_offload_fallbacks > 0
        labels: {severity: warning}
        annotations:
          summary: "The NIC driver of {{ $labels.instance }} has refused an offload."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireoffloadrefused

      - alert: SlotwireInterruptsMissed
        expr: slotwire_port_interrupt_fallbacks > 0
        labels: {severity: warning}
        annotations:
          summary: "The NIC of {{ $labels.instance }} loses receive interrupts."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireinterruptsmissed

      - alert: SlotwireDriverBlocked
        expr: slotwire_port_driver_blocked_seconds > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A call to the NIC driver of {{ $labels.instance }} does not return."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiredriverblocked

      - alert: SlotwireBypassLost
        expr: slotwire_shared_bypass == 0 or increase(slotwire_shared_kernel_connections_total[10m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves connections of its shared interface on kernel sockets."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirebypasslost

      - alert: SlotwireDuplicateAddress
        expr: slotwire_duplicate_addresses > 0
        labels: {severity: critical}
        annotations:
          summary: "Another host uses an IP address of {{ $labels.instance }}."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireduplicateaddress

      - alert: SlotwireDhcpLeaseAtRisk
        expr: slotwire_dhcp_lease_ok == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no DHCP lease, or cannot renew it."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiredhcpleaseatrisk

      - alert: SlotwireLcoreStalled
        expr: slotwire_lcore_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Lcore {{ $labels.lcore }} of {{ $labels.instance }} is stalled."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirelcorestalled

      - alert: SlotwireDataNotLoaded
        expr: slotwire_check_ok{check="loading"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is loading its data or has lost it."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiredatanotloaded

      - alert: SlotwireClusterDown
        expr: slotwire_cluster_ok == 0 unless slotwire_cluster_my_arbiter == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports that the cluster is down."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireclusterdown

      - alert: SlotwireShardStopped
        expr: slotwire_sync_replication_stopped == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} serves nothing, because it may lack acknowledged writes."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireshardstopped

      - alert: SlotwireSyncWritesRejected
        expr: slotwire_sync_replication_rejects_writes == 1 and slotwire_sync_replication_stopped == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects writes, because it cannot replicate them synchronously."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiresyncwritesrejected

      - alert: SlotwireClusterAlarm
        expr: increase(slotwire_cluster_alarms_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has logged a cluster alarm."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireclusteralarm

      - alert: SlotwireVoterUnreachable
        expr: slotwire_cluster_voters_reachable < slotwire_cluster_voters
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reaches only {{ $value }} of the voters."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirevoterunreachable

      - alert: SlotwireVotersForced
        expr: slotwire_cluster_voters_state_info{cluster_voters_state="forced"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} still has the reduced set of voters from CLUSTER VOTERS ACCEPT-LOSS."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirevotersforced

      - alert: SlotwireFailureDomainCritical
        expr: slotwire_cluster_domain_stops_quorum + slotwire_cluster_domain_stops_shards > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that the loss of {{ $labels.domain }} would stop a shard or the quorum."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirefailuredomaincritical

      - alert: SlotwireFailoverBlocked
        expr: slotwire_cluster_failover_blocked == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not vote, be elected or accept writes in a failover."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirefailoverblocked

      - alert: SlotwireRestarted
        expr: resets(slotwire_uptime_seconds[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirerestarted

  - name: slotwire-replication
    rules:
      - alert: SlotwireReplicationStopped
        expr: |
          slotwire_replication_alarms_total > 0
          and on (job, instance) slotwire_master_link_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Replica {{ $labels.instance }} has stopped replicating."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirereplicationstopped

      - alert: SlotwireReplicaDiverged
        expr: slotwire_scrub_diverged_replicas > 0
        labels: {severity: critical}
        annotations:
          summary: "A scrub on {{ $labels.instance }} has found {{ $value }} replica(s) with different data."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirereplicadiverged

      # The counter can rise before the first scrape of a new process, so increase() would miss it.
      - alert: SlotwireShardResumed
        expr: |
          slotwire_sync_resumes_total > 0
          unless (
            slotwire_sync_resumes_total == slotwire_sync_resumes_total offset 15m
            and on (job, instance) resets(slotwire_uptime_seconds[15m]) == 0
          )
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has resumed its shard from a copy that may lack acknowledged writes."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireshardresumed

      - alert: SlotwireShardUnprotected
        expr: |
          slotwire_sync_replication_reason_info
          and on (job, instance) slotwire_sync_replication_unavailable == 1
          and on (job, instance) slotwire_role_info{role="master"}
          and on (job, instance) slotwire_connected_slaves > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The shard of {{ $labels.instance }} replicates asynchronously: {{ $labels.sync_replication_reason }}."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireshardunprotected

      - alert: SlotwireReplicaLinkDown
        expr: slotwire_master_link_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.instance }} has no link to its primary."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirereplicalinkdown

      - alert: SlotwireReplicaLagging
        expr: |
          slotwire_replica_lag_seconds > 15
          and on (job, instance) slotwire_master_link_up == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.instance }} lags by {{ $value | humanizeDuration }}."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirereplicalagging

      - alert: SlotwireReplicaLost
        expr: |
          slotwire_connected_slaves < max_over_time(slotwire_connected_slaves[1h])
          and on (job, instance) slotwire_role_info{role="master"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Primary {{ $labels.instance }} has lost a replica."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirereplicalost

      - alert: SlotwireResyncThrottlesWrites
        expr: increase(slotwire_repl_throttled_seconds_total[2m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Primary {{ $labels.instance }} throttles writes for a full resync."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireresyncthrottleswrites

      - alert: SlotwireFailover
        expr: |
          slotwire_role_info{role="master"}
          and on (job, instance) max_over_time(slotwire_role_info{role="slave"}[10m])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been promoted to primary."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirefailover

  - name: slotwire-standby
    rules:
      - alert: SlotwireStandbyNotPromotable
        expr: |
          slotwire_site_promotable == 0
          and on (job, instance) slotwire_site_role_info{site_role="standby"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The standby of {{ $labels.instance }} has no complete copy of some slots."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirestandbynotpromotable

      - alert: SlotwireStandbyLagging
        expr: |
          slotwire_site_lag_seconds > 15
          and on (job, instance) slotwire_site_role_info{site_role="standby"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Standby {{ $labels.instance }} is {{ $value | humanizeDuration }} behind the active site."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirestandbylagging

      - alert: SlotwireSiteSavedCopy
        expr: slotwire_site_saved_copies > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has saved data that the active site may lack."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiresitesavedcopy

      - alert: SlotwireSiteStopped
        expr: |
          slotwire_site_role_info{site_role=~"demoted|promoting|aborting|fenced|saving|halted"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The site of {{ $labels.instance }} is {{ $labels.site_role }}, and neither accepts writes nor is a standby."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiresitestopped

  - name: slotwire-persistence
    rules:
      - alert: SlotwireSaveFailed
        expr: slotwire_rdb_last_bgsave_ok == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot save its RDB file."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwiresavefailed

      - alert: SlotwireAofWriteFailed
        expr: slotwire_aof_last_write_ok == 0 or slotwire_aof_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its AOF."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireaofwritefailed

      - alert: SlotwireAofRewriteFailed
        expr: slotwire_aof_last_bgrewrite_ok == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot rewrite its AOF."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireaofrewritefailed

  - name: slotwire-capacity
    rules:
      - alert: SlotwireOutOfMemory
        expr: |
          # The series does not exist before the first error, which increase() alone would miss.
          increase(slotwire_errors_total{code="OOM"}[5m]) > 0
          or (
            slotwire_errors_total{code="OOM"}
            unless slotwire_errors_total{code="OOM"} offset 5m
            and on (job, instance) slotwire_uptime_seconds offset 5m
          )
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects commands for lack of memory."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireoutofmemory

      - alert: SlotwireMemoryNearLimit
        expr: |
          (slotwire_used_memory_bytes - slotwire_mem_not_counted_for_evict_bytes)
            / (slotwire_maxmemory_bytes > 0) > 0.8
          and on (job, instance) slotwire_maxmemory_policy_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirememorynearlimit

      - alert: SlotwireClientsRejected
        expr: increase(slotwire_rejected_connections_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses connections at maxclients."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireclientsrejected

      - alert: SlotwireClientsNearLimit
        expr: slotwire_connected_clients / slotwire_maxclients > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxclients."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwireclientsnearlimit

      - alert: SlotwireLcoreSaturated
        expr: rate(slotwire_lcore_busy_seconds_total[5m]) > 0.7
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Lcore {{ $labels.lcore }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} busy."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirelcoresaturated

  - name: slotwire-network
    rules:
      - alert: SlotwirePacketLoss
        expr: |
          (rate(slotwire_tcp_retransmitted_segments_total[5m]) - rate(slotwire_tcp_retransmits_needless_total[5m]) > 1)
            / rate(slotwire_tcp_segments_out_total[5m]) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} retransmits {{ $value | humanizePercentage }} of its TCP segments."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirepacketloss

      - alert: SlotwireCertificateExpiring
        expr: slotwire_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than 14 days left."
          runbook: /usr/share/doc/slotwire/docs/operations/alerts.md#slotwirecertificateexpiring

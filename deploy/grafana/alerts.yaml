# Alert rules for Prometheus (`rule_files`), which can also be imported into Grafana. Only the placement manager (PM)
# leader receives node reports, so rules on PM metrics select the leader's series. docs/guides/runbook.md has a
# section for each alert.
groups:
  - name: talus
    rules:
      - alert: TalusClusterDown
        expr: (sum(talus_ready) or vector(0)) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node is ready to serve clients"
          description: "Every node is down, has lost its quorum, or cannot be scraped. Start the nodes that are down, and request /readyz on the others to see what they are waiting for."
      - alert: TalusSlotsWithoutLeader
        # Without a PM leader, the nodes' own counts are used.
        expr: (max(talus_pm_slots_leaderless and on(instance) talus_pm_leading == 1) or max(talus_slots_unavailable)) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Slots have no leader ({{ $value }} affected)"
          description: "The keys in these slots cannot be read or written. Run `talus status` to see the slots and the nodes that they are waiting for, and restore those nodes."
      - alert: TalusSlotsShort
        expr: max(talus_pm_slots_short and on(instance) talus_pm_leading == 1) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Slots have been under-replicated for 10 minutes ({{ $value }} affected)"
          description: "Another failure could make these slots unavailable. Run `talus status` to see whether their replicas are down, unreachable or lagging. If a node has failed permanently, run `talus node replace`."
      - alert: TalusReplicasColocated
        expr: max(talus_pm_slots_colocated and on(instance) talus_pm_leading == 1) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Slots have replicas that share a zone or a machine ({{ $value }} affected)"
          description: "One failure could take several replicas of these slots. Run `talus rebalance` to separate them."
      - alert: TalusNodeDown
        expr: max((talus_pm_nodes - talus_pm_nodes_alive - (talus_pm_nodes_disconnected or 0 * talus_pm_nodes)) and on(instance) talus_pm_leading == 1) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Nodes are down ({{ $value }} affected)"
          description: "These nodes have stopped reporting to the placement manager. Run `talus status` to identify them, then check their processes and hosts. If a node has failed permanently, run `talus node replace`."
      - alert: TalusNodeDisconnected
        expr: max(talus_pm_nodes_disconnected and on(instance) talus_pm_leading == 1) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Running nodes cannot reach the placement manager ({{ $value }} affected)"
          description: "These nodes do not receive topology changes. Run `talus status` to identify them, then check the network path to the placement manager's port."
      - alert: TalusNodeNotReady
        expr: talus_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} is not ready to serve clients"
          description: "The node's readiness check has been failing for 2 minutes. Request /readyz on its HTTP port to see the reason."
      - alert: TalusPeersUnreachable
        expr: talus_peers_unreachable > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} cannot reach {{ $value }} of its peers"
          description: "The peers are down, or the network between the nodes has failed. Run `talus status` to see which nodes are down and which addresses are unreachable."
      - alert: TalusManagerPortUnreachable
        expr: talus_manager_ports_unreachable > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} cannot connect to the placement manager port on {{ $value }} of its peers"
          description: "The peers are reachable, but their `manager-port` is not. The node cannot reach the placement manager while one of these peers is its leader. Check the firewall rules for that port."
      - alert: TalusReplicationLag
        expr: talus_replication_lag_seconds > 10
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A follower is {{ $value | humanizeDuration }} behind its leader on {{ $labels.instance }}"
          description: "Run `talus status` to find the lagging replica, then check the disk, CPU and network of its node."
      - alert: TalusOperationStalled
        expr: max(talus_pm_operations_stalled and on(instance) talus_pm_leading == 1) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Cluster operations are stalled ({{ $value }} affected)"
          description: "A split, merge, membership change, rebuild or requested operation is making no progress. Run `talus status` to identify it."
      - alert: TalusTargetDown
        expr: up{job="talus"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "Alerts that depend on this target's metrics cannot fire. Check that the process is running and that Prometheus can reach its HTTP port."
      - alert: TalusNoPlacementManager
        expr: (sum(talus_pm_leading) or vector(0)) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The placement manager has no leader"
          description: "Tables and replica placement cannot change, and failed replicas are not replaced. If clients are affected too, a critical alert fires. Check that the placement manager is running and that its metadata store is available. The built-in placement manager needs a majority of its replicas."
      - alert: TalusDiskLow
        expr: talus_disk_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.instance }} is nearly full"
          description: "A slot rejects writes with MISCONF once the disks of at least half of its replicas are nearly full. Free up space, enlarge the disk, or move replicas to other nodes."
      - alert: TalusReplicaDamaged
        expr: talus_replicas_damaged > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has corrupt replicas that have not been rebuilt ({{ $value }} affected)"
          description: "Corrupt replicas are quarantined and are normally rebuilt automatically, but this node has had some for 15 minutes. Run `talus status` to check that their slots have a leader, and check the node's log and disk."
      - alert: TalusReplicasDiverged
        expr: increase(talus_verify_mismatches_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The consistency check on {{ $labels.instance }} found replicas with different data"
          description: "A replica that differs from the majority is rebuilt automatically. Run `talus status` to see the slot and the nodes. Check their disks and memory, then run `talus verify`."
      - alert: TalusDivergenceUnresolved
        expr: max(talus_verify_unresolved) > 0
        labels: { severity: critical }
        annotations:
          summary: "The replicas of a slot have diverged and no majority agrees"
          description: "Talus cannot repair this automatically. Run `talus status` to see the slot, then follow 'Replicas have diverged' in docs/guides/runbook.md."
      - alert: TalusSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(talus_command_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 command latency is {{ $value | humanizeDuration }}"
          description: "The cluster-wide p99 latency has been above 500 ms for 10 minutes. Run `talus top` to find busy nodes, slots and commands, and check the slow log."
      - alert: TalusWriteBackpressure
        expr: avg_over_time(talus_write_pressure[5m]) > 0.5 or rate(talus_write_stalls_total[5m]) > 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has been slowing down writes for 15 minutes"
          description: "Writes arrive faster than the node's checkpoints, compactions or garbage collection can process them. Check the Storage table on the dashboard or `INFO persistence` to see which is behind, and check the node's disk and CPU."
      - alert: TalusLeadersLost
        expr: sum(increase(talus_elections_total[10m])) > 20
        labels: { severity: warning }
        annotations:
          summary: "Frequent leader elections: {{ $value | humanize }} in the last 10 minutes"
          description: "Slots are losing their leaders, usually because nodes are overloaded or the network is unreliable. Check event loop lag, disk latency and connectivity between the nodes."
      - alert: TalusDiskFilling
        expr: talus_disk_free_bytes / talus_disk_size_bytes < 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of node {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
          description: "Writes fail once the disks of at least half of a slot's replicas are full. Free up space, enlarge the disk, or add nodes."
      - alert: TalusTableGrowingFast
        expr: deriv(max by (table) (talus_pm_table_disk_bytes)[1h:1m]) * 86400 > scalar(sum(talus_disk_free_bytes))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Table {{ $labels.table }} is growing by {{ $value | humanize1024 }}B per day"
          description: "At this rate, the table will use all free disk space in the cluster within a day. Find the application that is writing to it, limit the size of the table, or add disk space."
      - alert: TalusCertificateExpiring
        expr: (talus_certificate_expiry_timestamp_seconds or talus_pm_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "New TLS connections fail once the certificate has expired. Replace its files, which the process reloads without a restart. If they have been replaced already, check the process's log for a reload error."
      - alert: TalusBackupLate
        expr: time() - max(talus_last_backup_timestamp_seconds > 0) > 2 * max(talus_backup_interval_seconds > 0) + 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup has stopped: the newest restore point is {{ $value | humanizeDuration }} old"
          description: "Later writes cannot be restored. Run `talus backup schedule` on the machine that takes the backups, and read the service's log."
      - alert: TalusBackupGap
        expr: max(talus_backup_gaps) > 0
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup has a gap"
          description: "A table cannot be restored to some recent times. `talus status` shows the table, the times and the reason."
      - alert: TalusBackupStale
        expr: time() - max(talus_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The last completed backup is {{ $value | humanizeDuration }} old"
          description: "Later writes cannot be restored. Check that the job that runs `talus backup` is scheduled, and read its output."
      - alert: TalusNoBackup
        expr: max(talus_last_backup_timestamp_seconds) == 0
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: "No backup of the cluster has completed"
          description: "Replication does not protect against accidental deletion. Run `talus backup schedule`, or remove this alert if the data can be recreated."

# Alert rules for Prometheus (rule_files), or for Grafana by import. Only the PM that leads knows the nodes, so its figures alone count.
groups:
  - name: talus
    rules:
      - alert: TalusSlotsWithoutLeader
        expr: max(talus_pm_slots_leaderless and on(instance) talus_pm_leading == 1) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} slots have no leader: their keys can't be read or written"
          description: "`talus status` names them, and whom they wait for."
      - alert: TalusSlotsShort
        expr: max(talus_pm_slots_short and on(instance) talus_pm_leading == 1) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} slots have had too few copies for ten minutes"
          description: "`talus status` says whether their replicas are down, unreachable or lagging. If a node is lost, run `talus node replace`."
      - alert: TalusNodeDown
        expr: max((talus_pm_nodes - talus_pm_nodes_alive - (talus_pm_nodes_disconnected or 0 * talus_pm_nodes)) and on(instance) talus_pm_leading == 1) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes are down"
      - alert: TalusNodeDisconnected
        expr: max(talus_pm_nodes_disconnected and on(instance) talus_pm_leading == 1) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes are running, but cannot reach the placement manager"
          description: "`talus status` names them. Check the network path to the manager's port."
      - alert: TalusNodeNotReady
        expr: talus_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} should get no clients; its /readyz gives the reason"
      - alert: TalusPeersUnreachable
        expr: talus_peers_unreachable > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} other nodes"
          description: "`talus status` names the nodes that are down and the addresses that cannot be reached."
      - alert: TalusManagerPortUnreachable
        expr: talus_manager_ports_unreachable > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot connect to the manager port of {{ $value }} other nodes"
      - alert: TalusReplicationLag
        expr: talus_replication_lag_seconds > 10
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A follower of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
      - alert: TalusOperationStalled
        expr: max(talus_pm_operations_stalled and on(instance) talus_pm_leading == 1) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} operations make no progress"
          description: "`talus status` names them. The log of the slot's leader says what they wait for."
      - alert: TalusTargetDown
        expr: up{job="talus"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped, so its own alerts cannot fire"
      - alert: TalusNoPlacementManager
        expr: (sum(talus_pm_leading) or vector(0)) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "No placement manager leads: data flows on, but nothing can be changed and no lost copy is replaced"
      - alert: TalusDiskLow
        expr: talus_disk_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the disk is nearly full; writes are refused once a majority's are"
      - alert: TalusReplicaDamaged
        expr: talus_replicas_damaged > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} damaged replicas have not been replaced"
      - alert: TalusReplicasDiverged
        expr: increase(talus_verify_mismatches_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the consistency check found replicas with different data"
          description: "`talus status` names the slot and the nodes. Check their disks and memory, then run `talus verify`."
      - alert: TalusDivergenceUnresolved
        expr: max(talus_verify_unresolved) > 0
        labels: { severity: critical }
        annotations:
          summary: "The replicas of a slot differ and no majority agrees, so nothing is repaired"
          description: "`talus status` names the slot. Follow 'Replicas have diverged' in the operations guide."
      - alert: TalusSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(talus_command_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One command in a hundred takes {{ $value | humanizeDuration }} or more"
      - alert: TalusLeadersLost
        expr: sum(increase(talus_elections_total[10m])) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} leaders were lost within ten minutes: nodes are overloaded, or their network fails"

# Prometheus alerts for haldir. Add this file to rule_files in prometheus.yml. See docs/production.md for the scrape config.
# The rules expect a job name that contains "haldir", a "pair" label with the same value on both nodes, and a scrape
# interval of 30 s or less. If you use anycast, adjust the threshold in HaldirAnycastTooFew.
groups:
  - name: haldir
    rules:
      # Matches a node whose maintenance isn't overdue, even while it's powered off. The rules below use this to hold
      # back the warnings that maintenance would cause.
      - record: haldir:maintenance_planned
        expr: last_over_time(haldir_maintenance[1w]) == 1 and last_over_time(haldir_maintenance_due_timestamp_seconds[1w]) > time()

      - alert: HaldirNotServed
        expr: haldir_served == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: Not served, according to {{ $labels.instance }}"
          description: Run haldir status on that node. The first line tells you why, and what to do first.

      - alert: HaldirPairDown
        expr: max by (job, pair) (up{job=~".*haldir.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: Prometheus can't scrape any node"
          description: Either both nodes are down, or Prometheus can't reach them.

      # Nodes that are completely cut off from each other can't detect split brain, so count the masters here too.
      - alert: HaldirTwoMasters
        expr: |
          sum by (job, pair, router) (haldir_vrrp_state{state="master", pair!=""}) > 1
            or max by (job, pair, router) (haldir_vrrp_split_brain) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: Two masters for {{ $labels.router }}"
          description: Check the network between the nodes, and run haldir doctor to see if a firewall is dropping VRRP.

      - alert: HaldirAnycastNotOffered
        expr: sum by (job, pair, address) (haldir_anycast_offered) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: no node is offering {{ $labels.address }} to the routers"
          description: Run haldir status on each node. The first line tells you why.

      # Replace 2 with the number of nodes you need to carry your load, plus one.
      - alert: HaldirAnycastTooFew
        expr: 0 < sum by (job, pair, address) (haldir_anycast_offered) < 2 unless on (job, pair) haldir:maintenance_planned
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: too few nodes ({{ $value }}) are offering {{ $labels.address }} to the routers"
          description: Run haldir status on each node. The first line tells you why.

      - alert: HaldirNodeDown
        expr: up{job=~".*haldir.*"} == 0 unless on (job, instance) haldir:maintenance_planned
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: Prometheus can't scrape {{ $labels.instance }}"
          description: Make sure that the machine is up and haldir is running on it.

      - alert: HaldirNotRedundant
        expr: haldir_redundant == 0 and haldir_served == 1 unless on (job, pair) haldir:maintenance_planned
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: Not redundant, according to {{ $labels.instance }}"
          description: Run haldir status on that node. The first line tells you why, and what to do first.

      - alert: HaldirTakeover
        expr: max by (job, pair, router) (increase(haldir_vrrp_unplanned_moves_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: a failure moved {{ $labels.router }} to another node"
          description: Check haldir events and the log for the cause.

      # A threshold of 2.5 means three moves, because increase() extrapolates slightly beyond what it has seen.
      - alert: HaldirFlapping
        expr: max by (job, pair, router) (increase(haldir_vrrp_unplanned_moves_total[1h])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: failures moved {{ $labels.router }} at least three times in the last hour"
          description: >-
            Run haldir events to see what caused each move.
            If adverts were missed, look for packet loss and pauses, or raise interval. If multicast is lossy, set peers.
            If restarting a service trips a tracker, raise the tracker's fall setting.
            Otherwise, a longer preempt_delay makes the VIP move less often.

      - alert: HaldirRedundancyUnknown
        expr: haldir_info unless on (job, instance) haldir_redundant unless on (job, instance) (haldir_anycast_offered unless on (job, instance) haldir_vrrp_state)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: Unknown whether another node can take over, according to {{ $labels.instance }}"
          description: No status message has arrived from the other node. Check that haldir is running there and that UDP port 9513 is open.

      - alert: HaldirProblem
        expr: |
          (
            haldir_problems > 0 and haldir_served == 1 and haldir_redundant == 1
              or haldir_problems > 0 and on (job, instance) haldir_anycast_offered unless haldir_served
          ) unless on (job, instance) haldir:maintenance_planned
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: haldir reports {{ $value }} problem{{ if ne $value 1.0 }}s{{ end }} on {{ $labels.instance }}"
          description: Run haldir status on that node for details.

      - alert: HaldirSyncMissing
        expr: haldir_sync_missing == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: connection sync from {{ $labels.instance }} isn't reaching the other node"
          description: A takeover would break open connections. Run haldir doctor to see if a firewall is dropping the sync traffic.

      # The table can fill up within a minute, so this alert fires immediately.
      - alert: HaldirConntrackFilling
        expr: max_over_time(haldir_conntrack_entries[5m]) / haldir_conntrack_limit >= 0.8
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: the conntrack table on {{ $labels.instance }} reached {{ $value | humanizePercentage }} of its limit"
          description: When the table is full, the kernel drops new connections and adverts, so raise nf_conntrack_max. While the load is still high, haldir status prints the command for that.

      - alert: HaldirProcessDied
        expr: increase(haldir_process_restarts_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: the {{ $labels.process }} process on {{ $labels.instance }} died and was restarted"
          description: Check haldir events and the log for the cause.

      # The backup takes over if adverts are about three intervals late. The histogram's last bucket ends at 1 s, so
      # the threshold has to stay below that.
      - alert: HaldirLateAdverts
        expr: |
          histogram_quantile(1, sum by (job, instance, pair, le) (rate(haldir_vrrp_advert_lateness_seconds_bucket[5m])))
            > on (job, instance) group_left () clamp_max(min by (job, instance) (haldir_vrrp_interval_seconds), 1) / 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: {{ $labels.instance }} sent adverts more than half an interval or half a second late"
          description: The machine is overloaded, or too slow for the configured interval.

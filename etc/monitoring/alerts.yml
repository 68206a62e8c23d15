# Prometheus alerts for haldir. Add this file to rule_files in prometheus.yml, and set up scraping as in docs/metrics.md.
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
          description: The first line of haldir status has the reason and the first step.

      - alert: HaldirPairDown
        expr: max by (job, pair) (up{job=~".*haldir.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: no node answers Prometheus"
          description: Either both nodes are down, or Prometheus cannot reach them.

      # Nodes that are completely cut off from each other can't detect split brain, so count the masters here too.
      - alert: HaldirTwoMasters
        expr: |
          sum by (job, pair, router) (haldir_vrrp_state{state="master", pair!=""}) > 1
            or max by (job, pair, router) (haldir_vrrp_split_brain) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: Two masters of {{ $labels.router }}"
          description: Check the network between the nodes. haldir doctor finds firewalls that drop VRRP.

      - alert: HaldirAnycastNotOffered
        expr: sum by (job, pair, address) (haldir_anycast_offered) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.pair }}: no node offers {{ $labels.address }} to the routers"
          description: The first line of haldir status on each node has the reason.

      # Replace 2 with the number of nodes you need to carry your load, plus one.
      - alert: HaldirAnycastTooFew
        expr: 0 < sum by (job, pair, address) (haldir_anycast_offered) < 2 unless on (job, pair) haldir:maintenance_planned
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: too few nodes offer {{ $labels.address }} to the routers: {{ $value }}"
          description: The first line of haldir status on each node has the reason.

      - alert: HaldirNodeDown
        expr: up{job=~".*haldir.*"} == 0 unless on (job, instance) haldir:maintenance_planned
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: {{ $labels.instance }} does not answer Prometheus"
          description: Start the machine, or haldir on it.

      - alert: HaldirNotRedundant
        expr: haldir_redundant == 0 and haldir_served == 1 unless on (job, pair) haldir:maintenance_planned
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: Not redundant, according to {{ $labels.instance }}"
          description: The first line of haldir status has the reason and the first step.

      - alert: HaldirTakeover
        expr: max by (job, pair, router) (increase(haldir_vrrp_unplanned_moves_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: a failure has moved {{ $labels.router }} to another node"
          description: haldir events and the log have the cause.

      # A threshold of 2.5 means three moves, because increase() extrapolates slightly beyond what it has seen.
      - alert: HaldirFlapping
        expr: max by (job, pair, router) (increase(haldir_vrrp_unplanned_moves_total[1h])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: failures have moved {{ $labels.router }} three times or more within an hour"
          description: haldir events shows each cause. If adverts were missed, look for packet loss and pauses, or raise interval; if multicast is lossy, set peers. If a restart fails a tracker, raise its fall. Otherwise a longer preempt_delay damps the moves.

      - alert: HaldirRedundancyUnknown
        expr: haldir_info unless on (job, instance) haldir_redundant unless on (job, instance) (haldir_anycast_offered unless on (job, instance) haldir_vrrp_state)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: Unknown whether another node can take over, according to {{ $labels.instance }}"
          description: No message of the other node has arrived. It may not run haldir, or a firewall drops UDP port 9513.

      - alert: HaldirProblem
        expr: |
          (
            haldir_problems > 0 and haldir_served == 1 and haldir_redundant == 1
              or haldir_problems > 0 and on (job, instance) haldir_anycast_offered unless haldir_served
          ) unless on (job, instance) haldir:maintenance_planned
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: haldir reports {{ $value }} problems on {{ $labels.instance }}"
          description: haldir status lists them.

      - alert: HaldirSyncMissing
        expr: haldir_sync_missing == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: the connections of {{ $labels.instance }} do not reach the other node"
          description: A takeover would break them. haldir doctor finds firewalls that drop the connection sync.

      # The table can fill up within a minute, so this alert fires immediately.
      - alert: HaldirConntrackFilling
        expr: max_over_time(haldir_conntrack_entries[5m]) / haldir_conntrack_limit >= 0.8
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: the conntrack table of {{ $labels.instance }} has been {{ $value | humanizePercentage }} full"
          description: A full table drops new connections and adverts. Raise nf_conntrack_max; while the load lasts, haldir status prints the command.

      - alert: HaldirProcessDied
        expr: increase(haldir_process_restarts_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: the {{ $labels.process }} of {{ $labels.instance }} died and was restarted"
          description: haldir events and the log have the reason.

      # The backup takes over if adverts are about three intervals late. The histogram's last bucket ends at 1 s, so
      # the threshold has to stay below that.
      - alert: HaldirLateAdverts
        expr: |
          histogram_quantile(1, sum by (job, instance, pair, le) (rate(haldir_vrrp_advert_lateness_seconds_bucket[5m])))
            > on (job, instance) group_left () clamp_max(min by (job, instance) (haldir_vrrp_interval_seconds), 1) / 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pair }}: {{ $labels.instance }} sent adverts more than half an interval or half a second late"
          description: The machine is too busy, or too slow for this interval.

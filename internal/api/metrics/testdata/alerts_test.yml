# promtool test rules: a scrape every 15 s.
rule_files: [../../../../etc/monitoring/alerts.yml]
evaluation_interval: 15s
tests:
  - name: a healthy pair with a planned handover after 5 minutes, a reload and a maintenance of 3 minutes
    interval: 15s
    input_series:
      - {series: 'up{job="haldir", pair="web", instance="web1"}', values: '1x80'}
      - {series: 'up{job="haldir", pair="web", instance="web2"}', values: '1x80'}
      - {series: 'haldir_info{job="haldir", pair="web", instance="web1"}', values: '1x80'}
      - {series: 'haldir_served{job="haldir", pair="web", instance="web1"}', values: '1x19 0 1x60'}
      - {series: 'haldir_redundant{job="haldir", pair="web", instance="web1"}', values: '1x19 0x12 1x48'}
      - {series: 'haldir_problems{job="haldir", pair="web", instance="web1"}', values: '0x19 1x12 0x48'}
      - {series: 'haldir_vrrp_state{job="haldir", pair="web", instance="web1", router="edge", state="master"}', values: '1x20 0x60'}
      - {series: 'haldir_vrrp_state{job="haldir", pair="web", instance="web2", router="edge", state="master"}', values: '0x18 1x61'}
      - {series: 'haldir_vrrp_split_brain{job="haldir", pair="web", instance="web1", router="edge"}', values: '0x18 1 0x61'}
      - {series: 'haldir_process_restarts_total{job="haldir", pair="web", instance="web1", process="speaker"}', values: '0x80'}
      - {series: 'haldir_vrrp_interval_seconds{job="haldir", pair="web", instance="web1", router="edge"}', values: '0.1x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="web", instance="web1", le="0.05"}', values: '0+150x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="web", instance="web1", le="0.1"}', values: '0+150x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="web", instance="web1", le="+Inf"}', values: '0+150x80'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 5m30s, exp_samples: [{value: 0}]}
      - {expr: 'count(max_over_time(ALERTS{alertstate="firing"}[20m])) or vector(0)', eval_time: 20m, exp_samples: [{value: 0}]}

  - name: of two pairs with the same names, one has lost a node and the other has two masters that do not notice
    interval: 15s
    input_series:
      - {series: 'up{job="haldir", pair="web", instance="web1"}', values: '1x80'}
      - {series: 'up{job="haldir", pair="web", instance="web2"}', values: '0x80'}
      - {series: 'haldir_served{job="haldir", pair="web", instance="web1"}', values: '1x80'}
      - {series: 'haldir_redundant{job="haldir", pair="web", instance="web1"}', values: '0x80'}
      - {series: 'haldir_vrrp_state{job="haldir", pair="web", instance="web1", router="edge", state="master"}', values: '1x80'}
      - {series: 'up{job="haldir", pair="db", instance="db1"}', values: '1x80'}
      - {series: 'up{job="haldir", pair="db", instance="db2"}', values: '1x80'}
      - {series: 'haldir_vrrp_state{job="haldir", pair="db", instance="db1", router="edge", state="master"}', values: '1x80'}
      - {series: 'haldir_vrrp_state{job="haldir", pair="db", instance="db2", router="edge", state="master"}', values: '1x80'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HaldirNodeDown", pair="web"}', value: 1}
          - {labels: '{alertname="HaldirNotRedundant", pair="web"}', value: 1}
          - {labels: '{alertname="HaldirTwoMasters", pair="db"}', value: 1}

  - name: a dead pair, one without anybody who serves, and one with a busy machine and a dead process
    interval: 15s
    input_series:
      - {series: 'up{job="haldir", pair="dead", instance="a1"}', values: '0x80'}
      - {series: 'up{job="haldir", pair="dead", instance="a2"}', values: '0x80'}
      - {series: 'haldir_served{job="haldir", pair="web", instance="web1"}', values: '0x80'}
      - {series: 'haldir_redundant{job="haldir", pair="web", instance="web1"}', values: '0x80'}
      - {series: 'haldir_info{job="haldir", pair="busy", instance="b1"}', values: '1x80'}
      - {series: 'haldir_process_restarts_total{job="haldir", pair="busy", instance="b1", process="speaker"}', values: '0x20 1x60'}
      - {series: 'haldir_vrrp_interval_seconds{job="haldir", pair="busy", instance="b1", router="edge"}', values: '0.1x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="busy", instance="b1", le="0.05"}', values: '0+149x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="busy", instance="b1", le="0.1"}', values: '0+150x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="busy", instance="b1", le="+Inf"}', values: '0+150x80'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="HaldirPairDown", pair="dead"}', value: 1}
          - {labels: '{alertname="HaldirNodeDown", pair="dead"}', value: 2}
          - {labels: '{alertname="HaldirNotServed", pair="web"}', value: 1}
          - {labels: '{alertname="HaldirRedundancyUnknown", pair="busy"}', value: 1}
          - {labels: '{alertname="HaldirProcessDied", pair="busy"}', value: 1}
          - {labels: '{alertname="HaldirLateAdverts", pair="busy"}', value: 1}

  - name: late adverts at a long interval
    interval: 15s
    input_series:
      - {series: 'haldir_vrrp_interval_seconds{job="haldir", pair="slow", instance="s1", router="edge"}', values: '5x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="slow", instance="s1", le="0.5"}', values: '0+2x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="slow", instance="s1", le="1"}', values: '0+2x80'}
      - {series: 'haldir_vrrp_advert_lateness_seconds_bucket{job="haldir", pair="slow", instance="s1", le="+Inf"}', values: '0+3x80'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="HaldirLateAdverts", pair="slow"}', value: 1}

  - name: anycast on nodes without virtual routers; well has lost one node of three, few has only one left, and none has none
    interval: 15s
    input_series:
      - {series: 'haldir_info{job="haldir", pair="well", instance="w1"}', values: '1x80'}
      - {series: 'haldir_problems{job="haldir", pair="well", instance="w1"}', values: '0x80'}
      - {series: 'haldir_problems{job="haldir", pair="well", instance="w3"}', values: '1x80'}
      - {series: 'haldir_anycast_offered{job="haldir", pair="well", instance="w1", anycast="edge", address="203.0.113.10/32"}', values: '1x80'}
      - {series: 'haldir_anycast_offered{job="haldir", pair="well", instance="w2", anycast="edge", address="203.0.113.10/32"}', values: '1x80'}
      - {series: 'haldir_anycast_offered{job="haldir", pair="well", instance="w3", anycast="edge", address="203.0.113.10/32"}', values: '0x80'}
      - {series: 'haldir_anycast_offered{job="haldir", pair="few", instance="f1", anycast="edge", address="203.0.113.11/32"}', values: '1x80'}
      - {series: 'haldir_anycast_offered{job="haldir", pair="few", instance="f2", anycast="edge", address="203.0.113.11/32"}', values: '0x80'}
      - {series: 'haldir_anycast_offered{job="haldir", pair="none", instance="n1", anycast="edge", address="203.0.113.12/32"}', values: '0x80'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="HaldirProblem", pair="well"}', value: 1}
          - {labels: '{alertname="HaldirAnycastTooFew", pair="few"}', value: 1}
          - {labels: '{alertname="HaldirAnycastNotOffered", pair="none"}', value: 1}

  - name: the address of once moves after one failure, that of twice after two, and that of often after three
    interval: 15s
    input_series:
      - {series: 'haldir_vrrp_unplanned_moves_total{job="haldir", pair="never", instance="n1", router="edge"}', values: '5x120'}
      - {series: 'haldir_vrrp_unplanned_moves_total{job="haldir", pair="once", instance="o1", router="edge"}', values: '0x20 1x99'}
      - {series: 'haldir_vrrp_unplanned_moves_total{job="haldir", pair="once", instance="o2", router="edge"}', values: '0x20 1x99'}
      - {series: 'haldir_vrrp_unplanned_moves_total{job="haldir", pair="twice", instance="t1", router="edge"}', values: '0x20 1x9 2x89'}
      - {series: 'haldir_vrrp_unplanned_moves_total{job="haldir", pair="twice", instance="t2", router="edge"}', values: '0x20 1x9 2x89'}
      - {series: 'haldir_vrrp_unplanned_moves_total{job="haldir", pair="often", instance="f2", router="edge"}', values: '0x20 1x4 2x4 3x89'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HaldirTakeover", pair="once"}', value: 1}
          - {labels: '{alertname="HaldirTakeover", pair="twice"}', value: 1}
          - {labels: '{alertname="HaldirTakeover", pair="often"}', value: 1}
          - {labels: '{alertname="HaldirFlapping", pair="often"}', value: 1}
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="HaldirFlapping", pair="often"}', value: 1}

  - name: web1 is switched off during a maintenance that is due after 30 minutes; db1 dies after it has ended its own early
    interval: 15s
    input_series:
      - {series: 'up{job="haldir", pair="web", instance="web1"}', values: '1x20 0x139'}
      - {series: 'up{job="haldir", pair="web", instance="web2"}', values: '1x160'}
      - {series: 'haldir_maintenance{job="haldir", pair="web", instance="web1"}', values: '1x20 stale'}
      - {series: 'haldir_maintenance_due_timestamp_seconds{job="haldir", pair="web", instance="web1"}', values: '1800x20 stale'}
      - {series: 'haldir_served{job="haldir", pair="web", instance="web2"}', values: '1x160'}
      - {series: 'haldir_redundant{job="haldir", pair="web", instance="web2"}', values: '0x160'}
      - {series: 'up{job="haldir", pair="db", instance="db1"}', values: '1x20 0x139'}
      - {series: 'up{job="haldir", pair="db", instance="db2"}', values: '1x160'}
      - {series: 'haldir_maintenance{job="haldir", pair="db", instance="db1"}', values: '1x10 0x9 stale'}
      - {series: 'haldir_maintenance_due_timestamp_seconds{job="haldir", pair="db", instance="db1"}', values: '1800x10 stale'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="HaldirNodeDown", pair="db"}', value: 1}
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 36m
        exp_samples:
          - {labels: '{alertname="HaldirNodeDown", pair="db"}', value: 1}
          - {labels: '{alertname="HaldirNodeDown", pair="web"}', value: 1}
          - {labels: '{alertname="HaldirNotRedundant", pair="web"}', value: 1}

  - name: the sync of closed does not arrive, and that of brief only for a minute
    interval: 15s
    input_series:
      - {series: 'haldir_sync_missing{job="haldir", pair="closed", instance="c1"}', values: '1x20'}
      - {series: 'haldir_sync_missing{job="haldir", pair="brief", instance="b1"}', values: '0x7 1x4 0x7'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="HaldirSyncMissing", pair="closed"}', value: 1}

  - name: the conntrack table of busy has a peak, and that of calm stays below 80 %
    interval: 15s
    input_series:
      - {series: 'haldir_conntrack_entries{job="haldir", pair="busy", instance="b1"}', values: '10x3 80 10x8'}
      - {series: 'haldir_conntrack_limit{job="haldir", pair="busy", instance="b1"}', values: '100x13'}
      - {series: 'haldir_conntrack_entries{job="haldir", pair="calm", instance="c1"}', values: '79x13'}
      - {series: 'haldir_conntrack_limit{job="haldir", pair="calm", instance="c1"}', values: '100x13'}
    promql_expr_test:
      - expr: 'count by (alertname, pair) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="HaldirConntrackFilling", pair="busy"}', value: 1}

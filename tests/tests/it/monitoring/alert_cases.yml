# For `promtool test rules`: each input fires exactly the expected alert.
rule_files: [../../../../cli/deploy/monitoring/alerts.yml]
tests:
  # No alert: a spare voter, views that differ during churn, one stall and one burst of drops.
  - interval: 1m
    input_series:
      - &up {series: 'up{job="convoke", instance="up"}', values: '1x40'}
      - {series: 'convoke_quorum', values: '1x40'}
      - {series: 'convoke_voters', values: '5x40'}
      - {series: 'convoke_voters_unreachable', values: '1x40'}
      - {series: 'convoke_view_fingerprint{instance="a"}', values: '1+1x40'}
      - {series: 'convoke_view_fingerprint{instance="b"}', values: '2+1x40'}
      - {series: 'convoke_stalls_total', values: '0x25 1x15'}
      - {series: 'convoke_dropped_total', values: '0x27 900x13'}
    promql_expr_test:
      - &firing {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum', values: '0x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeNoQuorum"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_partition', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokePartition"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_hazard{kind="two_histories"}', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeTwoHistories"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_hazard{kind="foreign_seed"}', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeHazard"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_downed', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeDowned"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_node_info{cluster_id="a"}', values: '1x40'}
      - {series: 'convoke_node_info{cluster_id="b"}', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeSeparateClusters"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum', values: '1x40'}
      - {series: 'convoke_voters', values: '5x40'}
      - {series: 'convoke_voters_unreachable', values: '2x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum', values: '1x40'}
      - {series: 'convoke_voters_unwritable', values: '1x40'}
      - {series: 'convoke_quorum_margin', values: '0x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_members{state="failed"}', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeMembersFailed"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_view_fingerprint{instance="a"}', values: '7x40'}
      - {series: 'convoke_view_fingerprint{instance="b"}', values: '8x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeViewsDiverged"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'up{job="convoke"}', values: '0x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeTargetDown"}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: '0x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeNoTargets"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_engine_up', values: '0x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeEngineStalled"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_stalls_total', values: '0+1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeFrequentStalls"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_timer_lateness_seconds', values: '0.03x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeTimersLate"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_refutations_total', values: '0+1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeFlapping"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_local_health_score', values: '4x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeLocalHealthDegraded"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_probe_rtt_seconds_bucket{le="0.5"}', values: '0+1x40'}
      - {series: 'convoke_probe_rtt_seconds_bucket{le="1.0"}', values: '0+9x40'}
      - {series: 'convoke_probe_rtt_seconds_bucket{le="+Inf"}', values: '0+9x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeSlowProbes"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_dropped_total', values: '0+60x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeDropping"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_handshake_failures_total{direction="inbound"}', values: '0+12x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeHandshakesFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_discovery_failing', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeDiscoveryFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_storage_failing', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeStorageFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_kv_out_of_sync', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeKeysOutOfSync"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_certificate_expiring', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeCertificateExpiring"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_crls_ineffective', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeCrlIneffective"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_crls_outdated', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeCrlOutdated"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_credentials_reload_failing', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeCredentialsNotReloading"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_check_passing{check="web"}', values: '0x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeCheckFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="no_margin", severity="warning"}', values: '1x40'}
      - {series: 'convoke_events_total{kind="member_joined"}', values: '2x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeNoMargin"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="members_missing", severity="warning"}', values: '1x40'}
      - {series: 'convoke_events_total{kind="member_joined"}', values: '2x20 3x20'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeMembersMissing"}', value: 1}]}
  # A member in a crash loop joins every four minutes, while another one stays down.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="no_margin", severity="warning"}', values: '1x40'}
      - {series: 'convoke_condition{id="members_missing", severity="warning"}', values: '1x40'}
      - {series: 'convoke_events_total{kind="member_joined"}', values: '0x3 1x3 2x3 3x3 4x3 5x3 6x3 7x3 8x3 9x3'}
    promql_expr_test:
      - <<: *firing
        eval_time: 38m
        exp_samples:
          - {labels: '{alertname="ConvokeNoMargin"}', value: 1}
          - {labels: '{alertname="ConvokeMembersMissing"}', value: 1}
  # No alert: a longer rolling restart, in which one scrape finds all members running.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="no_margin", severity="warning"}', values: '1x19 0 1x19'}
      - {series: 'convoke_condition{id="members_missing", severity="warning"}', values: '1x19 0 1x19'}
      - {series: 'convoke_events_total{kind="member_joined"}', values: '0x3 1x3 2x3 3x3 4x3 5x3 6x3 7x3 8x3 9x3'}
    promql_expr_test:
      - {<<: *firing, eval_time: 38m}
  # No alert: half an hour of a rolling restart, in which no scrape ever finds all members running.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="no_margin", severity="warning"}', values: '1x40'}
      - {series: 'convoke_condition{id="members_missing", severity="warning"}', values: '1x40'}
      - {series: 'convoke_events_total{kind="member_joined"}', values: '0x3 1x3 2x3 3x3 4x3 5x3 6x3 7x3 8x3 9x3'}
    promql_expr_test:
      - *firing
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="overloaded", severity="warning"}', values: '1x40'}
    promql_expr_test:
      - {<<: *firing, exp_samples: [{labels: '{alertname="ConvokeCondition"}', value: 1}]}
  # No alert: half an hour of maintenance.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="maintenance", severity="info"}', values: '1x40'}
    promql_expr_test:
      - *firing
  - interval: 1m
    input_series:
      - {series: 'up{job="convoke"}', values: '1x70'}
      - {series: 'convoke_condition{id="maintenance", severity="info"}', values: '1x70'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples: [{labels: '{alertname="ConvokeNotice"}', value: 1}]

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
      # Steady input needs only the longest `for` of a warning. Each further minute evaluates every rule.
      - &steady {<<: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="ConvokeNoQuorum"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_partition', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokePartition"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_hazard{kind="foreign_seed"}', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeHazard"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_downed', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeDowned"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_node_info{cluster_id="a"}', values: '1x40'}
      - {series: 'convoke_node_info{cluster_id="b"}', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeSeparateClusters"}', value: 1}]}
  # Two identities are two clusters, even with one ID. A node without an identity is none.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_node_info{cluster_id="a", identity="1"}', values: '1x40'}
      - {series: 'convoke_node_info{cluster_id="a", identity="2"}', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeSeparateClusters"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_node_info{cluster_id="a", identity="1"}', values: '1x40'}
      - {series: 'convoke_node_info{cluster_id="a"}', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: []}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum', values: '1x40'}
      - {series: 'convoke_voters', values: '5x40'}
      - {series: 'convoke_voters_unreachable', values: '2x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum', values: '1x40'}
      - {series: 'convoke_voters_unwritable', values: '1x40'}
      - {series: 'convoke_quorum_margin', values: '0x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_members{state="failed"}', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeMembersFailed"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_view_fingerprint{instance="a"}', values: '7x40'}
      - {series: 'convoke_view_fingerprint{instance="b"}', values: '8x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeViewsDiverged"}', value: 1}]}
  # One list is stuck while the others change.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_view_fingerprint{instance="a"}', values: '7x40'}
      - {series: 'convoke_view_fingerprint{instance="b"}', values: '8+1x40'}
      - {series: 'convoke_view_fingerprint{instance="c"}', values: '8+1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeViewsDiverged"}', value: 1}]}
  # All lists change, and are scraped at different moments.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_view_fingerprint{instance="a"}', values: '7+1x40'}
      - {series: 'convoke_view_fingerprint{instance="b"}', values: '8+1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: []}
  # Two silent hosts among thousands.
  - interval: 1m
    input_series:
      - *up
      - &cut {series: 'convoke_partition', values: '1x40'}
      - &quorum {series: 'convoke_quorum', values: '1x40'}
      - &thousands {series: 'convoke_members{state="alive"}', values: '2000x40'}
      - {series: 'convoke_members{state="failed"}', values: '2x40'}
      - {series: 'convoke_partition_unreachable_members', values: '2x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeMembersFailed"}', value: 1}]}
  # Sixty of them.
  - interval: 1m
    input_series:
      - *up
      - *cut
      - *quorum
      - *thousands
      - {series: 'convoke_partition_unreachable_members', values: '60x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokePartition"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'up{job="convoke"}', values: '0x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeTargetDown"}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: '0x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeNoTargets"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_engine_up', values: '0x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeEngineStalled"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_stalls_total', values: '0+1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeFrequentStalls"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_timer_lateness_seconds', values: '0.03x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeTimersLate"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_refutations_total', values: '0+1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeFlapping"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_local_health_score', values: '4x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeLocalHealthDegraded"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_probe_rtt_seconds_bucket{le="0.5"}', values: '0+1x40'}
      - {series: 'convoke_probe_rtt_seconds_bucket{le="1.0"}', values: '0+9x40'}
      - {series: 'convoke_probe_rtt_seconds_bucket{le="+Inf"}', values: '0+9x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeSlowProbes"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_dropped_total', values: '0+60x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeDropping"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_handshake_failures_total{direction="inbound"}', values: '0+12x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeHandshakesFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_discovery_failing', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeDiscoveryFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_storage_failing', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeStorageFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_kv_out_of_sync', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeKeysOutOfSync"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_certificate_expiring', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeCertificateExpiring"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_crls_ineffective', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeCrlIneffective"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_crls_outdated', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeCrlOutdated"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_credentials_reload_failing', values: '1x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeCredentialsNotReloading"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_check_passing{check="web"}', values: '0x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeCheckFailing"}', value: 1}]}
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{id="no_margin", severity="warning"}', values: '1x40'}
      - {series: 'convoke_events_total{kind="member_joined"}', values: '2x40'}
    promql_expr_test:
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeNoMargin"}', value: 1}]}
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
      - {<<: *steady, exp_samples: [{labels: '{alertname="ConvokeCondition"}', value: 1}]}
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
  # Maintenance with a stopped service, on a node that omits check_failing meanwhile (a) and on one of
  # 0.1.4 (b). No alert fires until the service of b is still down five minutes afterwards.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_maintenance{job="convoke", instance="a"}', values: '1x9 0x10'}
      - {series: 'convoke_check_passing{job="convoke", instance="a", check="web"}', values: '0x11 1x8'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1x9 0x10'}
      - {series: 'convoke_check_passing{job="convoke", instance="b", check="web"}', values: '0x20'}
      - {series: 'convoke_condition{job="convoke", instance="b", id="check_failing", severity="warning"}', values: '1x20'}
    promql_expr_test:
      - &ever {expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))', eval_time: 14m}
      - <<: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="ConvokeCheckFailing"}', value: 1}
  # No alert: a check flaps during maintenance, and for two more minutes while its service warms up.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_maintenance{job="convoke", instance="a"}', values: '1x9 0x10'}
      - {series: 'convoke_check_falls_total{job="convoke", instance="a", check="web"}', values: '0+3x11 33x8'}
    promql_expr_test:
      - {<<: *ever, eval_time: 20m}
  # A check that keeps flapping is not excused by earlier maintenance, or by that of another node.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_maintenance{job="convoke", instance="a"}', values: '1x1 0x14'}
      - {series: 'convoke_check_falls_total{job="convoke", instance="a", check="web"}', values: '0+3x15'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1x15'}
    promql_expr_test:
      - <<: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="ConvokeCheckFailing"}', value: 1}
  # A host in maintenance shuts down, so it leaves and is no target. It has half an hour to return.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_maintenance{job="convoke", instance="a"}', values: '0x40'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1x1 stale'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="no_margin", severity="warning"}', values: '0x1 1x38'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_missing", severity="warning"}', values: '0x1 1x38'}
    promql_expr_test:
      - {<<: *ever, eval_time: 30m}
      - <<: *firing
        eval_time: 38m
        exp_samples:
          - {labels: '{alertname="ConvokeNoMargin"}', value: 1}
          - {labels: '{alertname="ConvokeMembersMissing"}', value: 1}
  # While that host is away, another one stops that was not in maintenance.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1x1 stale'}
      - {series: 'convoke_maintenance{job="convoke", instance="c"}', values: '0x7 stale'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_missing", severity="warning"}', values: '0x1 1x14'}
    promql_expr_test:
      - {<<: *ever, eval_time: 12m}
      - <<: *firing
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="ConvokeMembersMissing"}', value: 1}
  # A host in maintenance is powered off, so it is declared failed. It has half an hour too.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum{job="convoke", instance="a"}', values: '1x40'}
      - {series: 'convoke_voters{job="convoke", instance="a"}', values: '3x40'}
      - {series: 'convoke_voters_unreachable{job="convoke", instance="a"}', values: '0x1 1x38'}
      - {series: 'convoke_members{job="convoke", instance="a", state="failed"}', values: '0x1 1x38'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_failed", severity="warning"}', values: '0x1 1x38'}
      - {series: 'up{job="convoke", instance="b"}', values: '1x1 0x38'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1x1 stale'}
    promql_expr_test:
      - {<<: *ever, eval_time: 30m}
      - <<: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}
          - {labels: '{alertname="ConvokeMembersFailed"}', value: 1}
          - {labels: '{alertname="ConvokeTargetDown"}', value: 1}
  # A voter in maintenance shuts down. It keeps its seat but is no target, and has half an hour too.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum{job="convoke", instance="a"}', values: '1x40'}
      - {series: 'convoke_voters{job="convoke", instance="a"}', values: '3x40'}
      - {series: 'convoke_voters_unreachable{job="convoke", instance="a"}', values: '0x1 1x38'}
      - {series: 'convoke_voters_unreachable_in_maintenance{job="convoke", instance="a"}', values: '0x1 1x38'}
    promql_expr_test:
      - {<<: *ever, eval_time: 30m}
      - {<<: *firing, eval_time: 35m, exp_samples: [{labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}]}
  # Neither that voter nor a removed host that was in maintenance hides the loss of another.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum{job="convoke", instance="a"}', values: '1x5'}
      - {series: 'convoke_voters{job="convoke", instance="a"}', values: '5x5'}
      - {series: 'convoke_voters_unreachable{job="convoke", instance="a"}', values: '2x5'}
      - {series: 'convoke_voters_unreachable_in_maintenance{job="convoke", instance="a"}', values: '1x5'}
      - {series: 'up{job="convoke", instance="b"}', values: '1 0x4'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1 stale'}
      - {series: 'up{job="convoke", instance="c"}', values: '1 0x4'}
      - {series: 'convoke_maintenance{job="convoke", instance="c"}', values: '1 stale'}
    promql_expr_test:
      - {<<: *firing, eval_time: 4m, exp_samples: [{labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}]}
  # While a host in maintenance is off, another one crashes.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_quorum{job="convoke", instance="a"}', values: '1x40'}
      - {series: 'convoke_voters{job="convoke", instance="a"}', values: '5x40'}
      - {series: 'convoke_voters_unreachable{job="convoke", instance="a"}', values: '0x1 1x3 2x9'}
      - {series: 'convoke_members{job="convoke", instance="a", state="failed"}', values: '0x1 1x3 2x9'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_failed", severity="warning"}', values: '0x1 1x38'}
      - {series: 'up{job="convoke", instance="b"}', values: '1x1 0x38'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1x1 stale'}
      - {series: 'up{job="convoke", instance="c"}', values: '1x5 0x9'}
      - {series: 'convoke_maintenance{job="convoke", instance="c"}', values: '0x5 stale'}
    promql_expr_test:
      - <<: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}
          - {labels: '{alertname="ConvokeMembersFailed"}', value: 1}
          - {labels: '{alertname="ConvokeTargetDown"}', value: 1}
  # Every node dies, one of them in maintenance.
  - interval: 1m
    input_series:
      - {series: 'up{job="convoke", instance="a"}', values: '1x1 0x5'}
      - {series: 'up{job="convoke", instance="b"}', values: '1x1 0x5'}
      - {series: 'up{job="convoke", instance="c"}', values: '1x1 0x5'}
      - {series: 'convoke_maintenance{job="convoke", instance="a"}', values: '1x1 stale'}
    promql_expr_test:
      - <<: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ConvokeAllTargetsDown"}', value: 1}
      - <<: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ConvokeAllTargetsDown"}', value: 1}
          - {labels: '{alertname="ConvokeTargetDown"}', value: 2}
  # Of three seeds and two added hosts, a seed crashes and an added host stops. Both are reaped.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_members{job="convoke", instance="a", state="failed"}', values: '0x1 1x4 0x18'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_missing", severity="warning"}', values: '0x1 1x23'}
      - {series: 'convoke_events_total{job="convoke", instance="a", kind="member_joined"}', values: '4x25'}
      - {series: 'up{job="convoke", instance="c"}', values: '1x1 0x4 stale'}
      - {series: 'convoke_maintenance{job="convoke", instance="c"}', values: '0x1 stale'}
      - {series: 'up{job="convoke", instance="e"}', values: '1x1 stale'}
      - {series: 'convoke_maintenance{job="convoke", instance="e"}', values: '0x1 stale'}
    promql_expr_test:
      - <<: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ConvokeMembersMissing"}', value: 1}
  # A member that is no target stays unready. Two nodes report it, and ConvokeCondition does not repeat it.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_member_not_serving{job="convoke", instance="a", member="d@h", reason="unready"}', values: '1x20'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_unready", severity="warning"}', values: '1x20'}
      - {series: 'convoke_member_not_serving{job="convoke", instance="b", member="d@h", reason="unready"}', values: '1x20'}
      - {series: 'convoke_condition{job="convoke", instance="b", id="members_unready", severity="warning"}', values: '1x20'}
      - {series: 'convoke_member_not_serving{job="convoke", instance="a", member="b@h", reason="maintenance"}', values: '1x20'}
    promql_expr_test:
      - <<: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ConvokeMemberUnready"}', value: 1}
  # An unready member that is a target raises one alert too.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_member_not_serving{job="convoke", instance="a", member="d@h", reason="unready"}', values: '1x10'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_unready", severity="warning"}', values: '1x10'}
      - {series: 'convoke_node_info{job="convoke", instance="d", node_name="d@h"}', values: '1x10'}
      - {series: 'convoke_kv_out_of_sync{job="convoke", instance="d"}', values: '1x10'}
    promql_expr_test:
      - <<: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ConvokeKeysOutOfSync"}', value: 1}
  # No alert: new hosts fetch the keys in turn, each for four minutes.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_member_not_serving{job="convoke", instance="a", member="d@h", reason="unready"}', values: '1x3 stale'}
      - {series: 'convoke_member_not_serving{job="convoke", instance="a", member="e@h", reason="unready"}', values: '_x4 1x3 stale'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_unready", severity="warning"}', values: '1x7 0x2'}
    promql_expr_test:
      - {<<: *ever, eval_time: 10m}
  # Voters are lost while workers keep joining. A worker that starts sees the voters join.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{job="convoke", instance="a", id="no_margin", severity="warning"}', values: '1x10'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_missing", severity="warning"}', values: '1x10'}
      - {series: 'convoke_events_total{job="convoke", instance="a", kind="member_joined"}', values: '6+1x10'}
      - {series: 'convoke_voter_joins_total{job="convoke", instance="a"}', values: '4x10'}
      - {series: 'convoke_role{job="convoke", instance="w", role="worker"}', values: '1x10'}
      - {series: 'convoke_voter_joins_total{job="convoke", instance="w"}', values: '0x2 1x7'}
    promql_expr_test:
      - <<: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ConvokeNoMargin"}', value: 1}
          - {labels: '{alertname="ConvokeMembersMissing"}', value: 1}
  # No alert: the voters restart in turn.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{job="convoke", instance="a", id="no_margin", severity="warning"}', values: '1x10'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_missing", severity="warning"}', values: '1x10'}
      - {series: 'convoke_voter_joins_total{job="convoke", instance="a"}', values: '4x3 5x3 6x3'}
    promql_expr_test:
      - {<<: *ever, eval_time: 10m}
  # No alert: a worker vanishes while a voter is away for maintenance.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{job="convoke", instance="a", id="no_margin", severity="warning"}', values: '1x10'}
      - {series: 'convoke_condition{job="convoke", instance="a", id="members_missing", severity="warning"}', values: '1x10'}
      - {series: 'convoke_maintenance{job="convoke", instance="b"}', values: '1 stale'}
      - {series: 'convoke_maintenance{job="convoke", instance="w"}', values: '0 stale'}
      - {series: 'convoke_role{job="convoke", instance="w", role="worker"}', values: '1 stale'}
    promql_expr_test:
      - {<<: *ever, eval_time: 8m}
  # A worker that is down for maintenance excuses no lost voter.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{job="convoke", instance="a", id="no_margin", severity="warning"}', values: '1x10'}
      - {series: 'convoke_quorum{job="convoke", instance="a"}', values: '1x10'}
      - {series: 'convoke_voters{job="convoke", instance="a"}', values: '3x10'}
      - {series: 'convoke_voters_unreachable{job="convoke", instance="a"}', values: '1x10'}
      - {series: 'up{job="convoke", instance="w"}', values: '1 0x9'}
      - {series: 'convoke_maintenance{job="convoke", instance="w"}', values: '1 stale'}
      - {series: 'convoke_role{job="convoke", instance="w", role="worker"}', values: '1 stale'}
    promql_expr_test:
      - <<: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ConvokeNoMargin"}', value: 1}
          - {labels: '{alertname="ConvokeQuorumAtRisk"}', value: 1}
  # Two silent workers of twenty members page nobody.
  - interval: 1m
    input_series:
      - *up
      - *cut
      - *quorum
      - {series: 'convoke_condition{id="partition", severity="critical"}', values: '0x5'}
      - {series: 'convoke_members{state="alive"}', values: '18x5'}
      - {series: 'convoke_members{state="failed"}', values: '2x5'}
      - {series: 'convoke_workers_failed', values: '2x5'}
      - {series: 'convoke_partition_unreachable_members', values: '2x5'}
    promql_expr_test:
      - <<: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ConvokeMembersFailed"}', value: 1}
  # A rack of workers does.
  - interval: 1m
    input_series:
      - *up
      - *cut
      - *quorum
      - *thousands
      - {series: 'convoke_condition{id="partition", severity="critical"}', values: '1x5'}
      - {series: 'convoke_members{state="failed"}', values: '40x5'}
      - {series: 'convoke_workers_failed', values: '40x5'}
      - {series: 'convoke_partition_unreachable_members', values: '40x5'}
    promql_expr_test:
      - <<: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ConvokePartition"}', value: 1}
          - {labels: '{alertname="ConvokeMembersFailed"}', value: 1}
  # So do two of seven voters among thousands of workers.
  - interval: 1m
    input_series:
      - *up
      - *cut
      - *quorum
      - *thousands
      - {series: 'convoke_partition_unreachable_members', values: '2x5'}
      - {series: 'convoke_voters', values: '7x5'}
      - {series: 'convoke_voters_unreachable', values: '2x5'}
    promql_expr_test:
      - <<: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ConvokePartition"}', value: 1}
  # Workers vanish all the time. Then a member that may vote fails, and loses its seat at once.
  - interval: 1m
    input_series:
      - *up
      - *thousands
      - {series: 'convoke_workers_failed', values: '20x10'}
      - {series: 'convoke_members{state="failed"}', values: '20x4 21x5'}
      - {series: 'convoke_voters_unreachable', values: '0x10'}
    promql_expr_test:
      - {<<: *ever, eval_time: 4m}
      - <<: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="ConvokeMembersFailed"}', value: 1}
  # A worker that cannot be scraped counts once it should have been reaped.
  - interval: 1m
    input_series:
      - *up
      - {series: 'up{job="convoke", instance="w"}', values: '1 0x14'}
      - {series: 'convoke_role{job="convoke", instance="w", role="worker"}', values: '1 stale'}
    promql_expr_test:
      - {<<: *ever, eval_time: 10m}
      - <<: *firing
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="ConvokeTargetDown"}', value: 1}
  # A firewall separates two members.
  - interval: 1m
    input_series:
      - *up
      - {series: 'convoke_condition{job="convoke", instance="a", id="links_blocked", severity="warning"}', values: '1x10'}
    promql_expr_test:
      - <<: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ConvokeLinksBlocked"}', value: 1}
  # Each cluster-wide alert names a node that reports it, not a healthy one. The job is that of the
  # Helm chart's test, which runs these cases too.
  - interval: 1m
    input_series:
      - {series: 'convoke_partition{job="convoke-fleet-shop-convoke", instance="a"}', values: '0x16'}
      - {series: 'convoke_partition{job="convoke-fleet-shop-convoke", instance="b"}', values: '1x16'}
      - {series: 'convoke_downed{job="convoke-fleet-shop-convoke", instance="a"}', values: '0x16'}
      - {series: 'convoke_downed{job="convoke-fleet-shop-convoke", instance="b"}', values: '1x16'}
      - {series: 'convoke_hazard{job="convoke-fleet-shop-convoke", instance="a", kind="foreign_seed"}', values: '0x16'}
      - {series: 'convoke_hazard{job="convoke-fleet-shop-convoke", instance="b", kind="foreign_seed"}', values: '1x16'}
      - {series: 'convoke_members{job="convoke-fleet-shop-convoke", instance="a", state="failed"}', values: '0x16'}
      - {series: 'convoke_members{job="convoke-fleet-shop-convoke", instance="b", state="failed"}', values: '1x16'}
      - {series: 'convoke_discovery_failing{job="convoke-fleet-shop-convoke", instance="a"}', values: '0x16'}
      - {series: 'convoke_discovery_failing{job="convoke-fleet-shop-convoke", instance="b"}', values: '1x16'}
      - {series: 'convoke_view_fingerprint{job="convoke-fleet-shop-convoke", instance="a"}', values: '8x16'}
      - {series: 'convoke_view_fingerprint{job="convoke-fleet-shop-convoke", instance="b"}', values: '7x16'}
      - {series: 'convoke_quorum{job="convoke-fleet-shop-convoke", instance="a"}', values: '1x16'}
      - {series: 'convoke_quorum{job="convoke-fleet-shop-convoke", instance="b"}', values: '0x16'}
      - {series: 'convoke_condition{job="convoke-fleet-shop-convoke", instance="a", id="no_margin", severity="warning"}', values: '0x16'}
      - {series: 'convoke_condition{job="convoke-fleet-shop-convoke", instance="b", id="no_margin", severity="warning"}', values: '1x16'}
      - {series: 'convoke_condition{job="convoke-fleet-shop-convoke", instance="a", id="members_missing", severity="warning"}', values: '0x16'}
      - {series: 'convoke_condition{job="convoke-fleet-shop-convoke", instance="b", id="members_missing", severity="warning"}', values: '1x16'}
      - {series: 'convoke_condition{job="convoke-fleet-shop-convoke", instance="a", id="overloaded", severity="warning"}', values: '0x16'}
      - {series: 'convoke_condition{job="convoke-fleet-shop-convoke", instance="b", id="overloaded", severity="warning"}', values: '1x16'}
      - {series: 'convoke_node_info{job="convoke-fleet-shop-convoke", instance="a", cluster_id="1"}', values: '1x16'}
      - {series: 'convoke_node_info{job="convoke-fleet-shop-convoke", instance="b", cluster_id="2"}', values: '1x16'}
      - {series: 'convoke_node_info{job="convoke-fleet-shop-convoke", instance="c", cluster_id="1"}', values: '1x16'}
      - {series: 'convoke_quorum{job="convoke-fleet-shop-convoke", instance="c"}', values: '1x16'}
      - {series: 'convoke_voters{job="convoke-fleet-shop-convoke", instance="c"}', values: '3x16'}
      - {series: 'convoke_voters_unreachable{job="convoke-fleet-shop-convoke", instance="c"}', values: '1x16'}
      - {series: 'convoke_member_not_serving{job="convoke-fleet-shop-convoke", instance="a", member="d@h", reason="unready"}', values: '1x16'}
      - {series: 'up{job="convoke-fleet-shop-convoke", instance="b"}', values: '0x16'}
    alert_rule_test:
      - alertname: ConvokeNoQuorum
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: critical}
            exp_annotations:
              summary: 1 node(s) of convoke-fleet-shop-convoke have no quorum. See the status of b.
              runbook: cli/docs/runbook.md#convokenoquorum
      - alertname: ConvokePartition
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: critical}
            exp_annotations:
              summary: 1 node(s) of convoke-fleet-shop-convoke see a network partition. See the status of b.
              runbook: cli/docs/runbook.md#convokepartition
      - alertname: ConvokeDowned
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: critical}
            exp_annotations:
              summary: 1 node(s) of convoke-fleet-shop-convoke were downed by the split-brain policy. See the status of b.
              runbook: cli/docs/runbook.md#convokedowned
      - alertname: ConvokeSeparateClusters
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: critical}
            exp_annotations:
              summary: The nodes of convoke-fleet-shop-convoke form 2 clusters. b is in the smallest.
              runbook: cli/docs/runbook.md#convokeseparateclusters
      - alertname: ConvokeHazard
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning, kind: foreign_seed}
            exp_annotations:
              summary: 1 node(s) of convoke-fleet-shop-convoke report foreign_seed. See the status of b.
              runbook: cli/docs/runbook.md#convokehazard
      - alertname: ConvokeQuorumAtRisk
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning}
            exp_annotations:
              summary: convoke-fleet-shop-convoke loses its majority if one more voter fails. See the status of c.
              runbook: cli/docs/runbook.md#convokequorumatrisk
      - alertname: ConvokeNoMargin
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning}
            exp_annotations:
              summary: convoke-fleet-shop-convoke is short of members, and one more failure ends its quorum. See the status of b.
              runbook: cli/docs/runbook.md#convokenomargin
      - alertname: ConvokeMembersMissing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning}
            exp_annotations:
              summary: convoke-fleet-shop-convoke has fewer members than its configuration expects. See the status of b.
              runbook: cli/docs/runbook.md#convokemembersmissing
      - alertname: ConvokeMembersFailed
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning}
            exp_annotations:
              summary: 1 member(s) of convoke-fleet-shop-convoke have failed. See the status of b.
              runbook: cli/docs/runbook.md#convokemembersfailed
      - alertname: ConvokeMemberUnready
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning, member: d@h}
            exp_annotations:
              summary: d@h of convoke-fleet-shop-convoke lacks the keys and stays unready
              runbook: cli/docs/runbook.md#convokememberunready
      - alertname: ConvokeViewsDiverged
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning}
            exp_annotations:
              summary: The nodes of convoke-fleet-shop-convoke hold 2 different member lists. a holds one. b holds one.
              runbook: cli/docs/runbook.md#convokeviewsdiverged
      - alertname: ConvokeAllTargetsDown
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: critical}
            exp_annotations:
              summary: Prometheus cannot scrape any node of convoke-fleet-shop-convoke. Start with b.
              runbook: cli/docs/runbook.md#convokealltargetsdown
      - alertname: ConvokeDiscoveryFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning}
            exp_annotations:
              summary: Discovery fails on 1 node(s) of convoke-fleet-shop-convoke. See the status of b.
              runbook: cli/docs/runbook.md#convokediscoveryfailing
      - alertname: ConvokeCondition
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: convoke-fleet-shop-convoke, severity: warning, id: overloaded}
            exp_annotations:
              summary: 1 node(s) of convoke-fleet-shop-convoke report overloaded. See the status of b.
              runbook: cli/docs/runbook.md#convokecondition

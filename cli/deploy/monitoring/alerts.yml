# Prometheus alert rules for Convoke. They assume one job per cluster, named convoke or convoke-<name>.
# Cluster-wide conditions raise one alert per job, however many nodes report them. Its summary names
# one of those nodes: a label would restart the alert's wait whenever that node changed.
#
# Planned work raises no alert. A node's checks may fail while it is in maintenance, and a node that
# was in maintenance at its last scrape may be down for 30 minutes.
#
# Every condition in convoke_condition fires one alert. Where a rule adds another metric with `or`, that
# covers embedded nodes, which report no conditions.
groups:
  - name: convoke
    rules:
      - alert: ConvokeNoQuorum
        expr: |
          count by (job) (
            convoke_condition{id="no_quorum"} == 1 or on (job, instance) convoke_quorum == 0
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $value }} node(s) of {{ $labels.job }} have no quorum.
            {{- range printf "topk(1, convoke_quorum{job=%q} == 0)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokenoquorum

      # An agent omits the condition for hosts in maintenance, and for a few silent workers. A few silent
      # hosts in a large fleet with quorum do not count either, unless they include two of its few voters.
      - alert: ConvokePartition
        expr: |
          count by (job) (
            (convoke_condition{id="partition"} or on (job, instance) convoke_partition) == 1
            unless on (job, instance) (
              convoke_members{state="alive"} > 32
              and on (job, instance) convoke_quorum == 1
              and on (job, instance) (
                convoke_partition_unreachable_members * 50 < on (job, instance) convoke_members{state="alive"}
              )
              unless on (job, instance) (convoke_voters_unreachable > 1 and convoke_voters <= 32)
            )
          )
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $value }} node(s) of {{ $labels.job }} see a network partition.
            {{- range printf "topk(1, convoke_partition{job=%q} == 1)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokepartition

      - alert: ConvokeDowned
        expr: |
          count by (job) (
            convoke_condition{id="downed"} == 1 or on (job, instance) convoke_downed == 1
          )
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $value }} node(s) of {{ $labels.job }} were downed by the split-brain policy.
            {{- range printf "topk(1, convoke_downed{job=%q} == 1)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokedowned

      # Separate clusters can share an ID. A node has no identity before its first vote.
      - alert: ConvokeSeparateClusters
        expr: |
          count by (job) (group by (job, cluster_id) (convoke_node_info)) > 1
          or count by (job) (group by (job, identity) (convoke_node_info{identity!=""})) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            The nodes of {{ $labels.job }} form {{ $value }} clusters.
            {{- range printf "topk(1, convoke_node_info{job=%[1]q} and on (cluster_id, identity) bottomk(1, count by (cluster_id, identity) (convoke_node_info{job=%[1]q})))" $labels.job | query }}
            {{ .Labels.instance }} is in the smallest.{{ end }}
          runbook: cli/docs/runbook.md#convokeseparateclusters

      - alert: ConvokeHazard
        expr: |
          count by (job, kind) (
            label_replace(
              convoke_condition{id=~"foreign_seed|name_in_use|rules_differ|static_quorum|withdrawn"} == 1,
              "kind", "$1", "id", "(.+)"
            )
            or on (job, instance, kind) convoke_hazard == 1
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value }} node(s) of {{ $labels.job }} report {{ $labels.kind }}.
            {{- range printf "topk(1, convoke_hazard{job=%q, kind=%q} == 1)" $labels.job $labels.kind | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokehazard

      # An agent knows which voters were in maintenance, also of those that have left and are no target.
      # For a node that does not report that, the targets that are down stand in.
      - alert: ConvokeQuorumAtRisk
        expr: |
          count by (job) (
            convoke_quorum == 1
            and convoke_voters_unreachable > 0
            and 2 * (convoke_voters_unreachable + 1) >= convoke_voters
            unless (
              convoke_voters_unreachable <= convoke_voters_unreachable_in_maintenance
              unless (
                min_over_time(convoke_voters_unreachable_in_maintenance[30m]) > 0
                and convoke_voters_unreachable_in_maintenance offset 30m > 0
              )
            )
            unless (
              convoke_voters_unreachable <= on (job) group_left count by (job) (
                up{job=~"convoke.*"} == 0 and on (job, instance) last_over_time(convoke_maintenance[30m]) == 1
                unless on (job, instance) last_over_time(convoke_role{role="worker"}[30m]) == 1
              )
              unless convoke_voters_unreachable_in_maintenance
            )
            or convoke_quorum == 1 and convoke_voters_unwritable > 0 and convoke_quorum_margin == 0
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }} loses its majority if one more voter fails.
            {{- range printf "topk(1, convoke_quorum{job=%q} == 1 and (convoke_voters_unreachable > 0 or convoke_voters_unwritable > 0))" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokequorumatrisk

      # A join restarts the wait of the next two alerts, so a rolling restart fires neither. They also wait
      # while every node that has recently disappeared was in maintenance. Both exceptions end once the
      # condition has held for 30 minutes without a break: the joins may be a crash loop.
      # Workers count for neither exception, and nor do the joins that a worker sees when it starts.
      - alert: ConvokeNoMargin
        expr: |
          count by (job) (convoke_condition{id="no_margin"} == 1)
          unless on (job) (
            (
              (
                irate(convoke_voter_joins_total[5m])
                or on (job, instance) irate(convoke_events_total{kind="member_joined"}[5m])
              ) > 0
              unless on (job, instance) last_over_time(convoke_role{role="worker"}[5m]) == 1
              or min by (job) (
                last_over_time(convoke_maintenance[35m]) unless convoke_maintenance
                unless on (job, instance) last_over_time(convoke_role{role="worker"}[35m]) == 1
              ) == 1
            )
            unless on (job) (
              min_over_time(convoke_condition{id="no_margin"}[30m]) == 1 and convoke_condition offset 30m == 1
            )
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }} is short of members, and one more failure ends its quorum.
            {{- range printf "topk(1, convoke_condition{job=%q, id='no_margin'} == 1)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokenomargin

      - alert: ConvokeMembersMissing
        expr: |
          count by (job) (convoke_condition{id="members_missing"} == 1)
          unless on (job) (
            (
              (
                irate(convoke_voter_joins_total[5m])
                or on (job, instance) irate(convoke_events_total{kind="member_joined"}[5m])
              ) > 0
              unless on (job, instance) last_over_time(convoke_role{role="worker"}[5m]) == 1
              or min by (job) (
                last_over_time(convoke_maintenance[35m]) unless convoke_maintenance
                unless on (job, instance) last_over_time(convoke_role{role="worker"}[35m]) == 1
              ) == 1
            )
            unless on (job) (
              min_over_time(convoke_condition{id="members_missing"}[30m]) == 1 and convoke_condition offset 30m == 1
            )
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }} has fewer members than its configuration expects.
            {{- range printf "topk(1, convoke_condition{job=%q, id='members_missing'} == 1)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokemembersmissing

      # In a large fleet, some worker has always just vanished. So failed workers count from 2%.
      - alert: ConvokeMembersFailed
        expr: |
          max by (job) (
            (convoke_condition{id="members_failed"} == 1 or convoke_members{state="failed"} > 0)
            unless on (job, instance) (
              convoke_workers_failed >= on (job, instance) convoke_members{state="failed"}
              and convoke_workers_failed * 50 < on (job, instance) convoke_members{state="alive"}
            )
          )
          unless max by (job) (convoke_members{state="failed"}) <= count by (job) (
            up{job=~"convoke.*"} == 0 and on (job, instance) last_over_time(convoke_maintenance[30m]) == 1
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value }} member(s) of {{ $labels.job }} have failed.
            {{- range printf "topk(1, convoke_members{job=%q, state='failed'})" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokemembersfailed

      # The other members report this, because the member itself may be no scrape target. If it is one,
      # and reports that its keys are out of sync, ConvokeKeysOutOfSync fires instead.
      - alert: ConvokeMemberUnready
        expr: |
          group by (job, member) (convoke_member_not_serving{reason="unready"})
          unless on (job, member) label_replace(
            convoke_node_info and on (job, instance) convoke_kv_out_of_sync == 1, "member", "$1", "node_name", "(.+)"
          )
          or group by (job) (convoke_condition{id="members_unready"} == 1)
          unless on (job) convoke_member_not_serving{reason="unready"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.member "A member" }} of {{ $labels.job }} lacks the keys and stays unready'
          runbook: cli/docs/runbook.md#convokememberunready

      - alert: ConvokeLinksBlocked
        expr: count by (job) (convoke_condition{id="links_blocked"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $value }} node(s) of {{ $labels.job }} get no answer from members that are running.
            {{- range printf "topk(1, convoke_condition{job=%q, id='links_blocked'} == 1)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokelinksblocked

      # The second clause finds a list that stays the same while most others change. It adds one for those.
      - alert: ConvokeViewsDiverged
        expr: |
          count by (job) (
            count_values by (job) (
              "fingerprint", convoke_view_fingerprint and changes(convoke_view_fingerprint[5m]) == 0
            )
          ) > 1
          or 1 + count by (job) (
            changes(convoke_view_fingerprint[5m]) == 0
            and convoke_view_fingerprint and convoke_view_fingerprint offset 5m
            and on (job) quantile by (job) (0.5, changes(convoke_view_fingerprint[5m])) > 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The nodes of {{ $labels.job }} hold {{ $value }} different member lists.
            {{- range printf "topk(1, convoke_view_fingerprint{job=%[1]q} and changes(convoke_view_fingerprint[5m]) == 0) or bottomk(1, convoke_view_fingerprint{job=%[1]q} and changes(convoke_view_fingerprint[5m]) == 0)" $labels.job | query }}
            {{ .Labels.instance }} holds one.{{ end }}
          runbook: cli/docs/runbook.md#convokeviewsdiverged

      # A worker that has vanished is reaped within ten minutes, and is then no target.
      - alert: ConvokeTargetDown
        expr: |
          up{job=~"convoke.*"} == 0 unless on (job, instance) last_over_time(convoke_maintenance[30m]) == 1
          unless on (job, instance) last_over_time(convoke_role{role="worker"}[10m]) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          runbook: cli/docs/runbook.md#convoketargetdown

      # Maintenance is no exception here: nothing serves, and no other alert can see the cluster.
      - alert: ConvokeAllTargetsDown
        expr: max by (job) (up{job=~"convoke.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Prometheus cannot scrape any node of {{ $labels.job }}.
            {{- range printf "topk(1, up{job=%q})" $labels.job | query }}
            Start with {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokealltargetsdown

      - alert: ConvokeNoTargets
        expr: absent(up{job=~"convoke.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no Convoke targets"
          runbook: cli/docs/runbook.md#convokenotargets

      - alert: ConvokeEngineStalled
        expr: |
          max without (id, severity) (
            convoke_condition{id="engine_stalled"} == 1 or convoke_engine_up == 0
          )
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The membership engine of {{ $labels.instance }} is not running"
          runbook: cli/docs/runbook.md#convokeenginestalled

      - alert: ConvokeFrequentStalls
        expr: increase(convoke_stalls_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps being paused"
          runbook: cli/docs/runbook.md#convokefrequentstalls

      - alert: ConvokeTimersLate
        expr: |
          max without (id, severity) (
            convoke_condition{id="timers_late"} == 1 or avg_over_time(convoke_timer_lateness_seconds[5m]) >= 0.01
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} waits for the CPU: its timers are 10 ms late or more"
          runbook: cli/docs/runbook.md#convoketimerslate

      - alert: ConvokeFlapping
        expr: increase(convoke_refutations_total[15m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is repeatedly suspected while it is alive"
          runbook: cli/docs/runbook.md#convokeflapping

      - alert: ConvokeLocalHealthDegraded
        expr: avg_over_time(convoke_local_health_score[5m]) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is missing acks from many peers"
          runbook: cli/docs/runbook.md#convokelocalhealthdegraded

      - alert: ConvokeSlowProbes
        expr: histogram_quantile(0.9, rate(convoke_probe_rtt_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the probes of {{ $labels.instance }} take over 500 ms"
          runbook: cli/docs/runbook.md#convokeslowprobes

      - alert: ConvokeDropping
        expr: rate(convoke_dropped_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps dropping work: {{ $labels.reason }}"
          runbook: cli/docs/runbook.md#convokedropping

      - alert: ConvokeHandshakesFailing
        expr: rate(convoke_handshake_failures_total{direction="inbound"}[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Incoming handshakes keep failing at {{ $labels.instance }}"
          runbook: cli/docs/runbook.md#convokehandshakesfailing

      - alert: ConvokeDiscoveryFailing
        expr: |
          count by (job) (
            convoke_condition{id="discovery_failing"} == 1 or on (job, instance) convoke_discovery_failing == 1
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Discovery fails on {{ $value }} node(s) of {{ $labels.job }}.
            {{- range printf "topk(1, convoke_discovery_failing{job=%q} == 1)" $labels.job | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokediscoveryfailing

      - alert: ConvokeStorageFailing
        expr: |
          max without (id, severity) (
            convoke_condition{id="storage_failing"} == 1 or convoke_storage_failing == 1
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory"
          runbook: cli/docs/runbook.md#convokestoragefailing

      - alert: ConvokeKeysOutOfSync
        expr: |
          max without (id, severity) (
            convoke_condition{id="keys_out_of_sync"} == 1 or convoke_kv_out_of_sync == 1
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The keys of {{ $labels.instance }} match those of no other member"
          runbook: cli/docs/runbook.md#convokekeysoutofsync

      - alert: ConvokeCertificateExpiring
        expr: |
          max without (id, severity) (
            convoke_condition{id=~"certificate_expiring|certificate_invalid"} == 1 or convoke_certificate_expiring == 1
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires soon, or peers refuse it"
          runbook: cli/docs/runbook.md#convokecertificateexpiring

      - alert: ConvokeCrlIneffective
        expr: |
          max without (id, severity) (
            convoke_condition{id="crl_ineffective"} == 1 or convoke_crls_ineffective > 0
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a revocation list that cannot take effect"
          runbook: cli/docs/runbook.md#convokecrlineffective

      - alert: ConvokeCrlOutdated
        expr: |
          max without (id, severity) (
            convoke_condition{id="crl_outdated"} == 1 or convoke_crls_outdated > 0
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a revocation list that is past its next update"
          runbook: cli/docs/runbook.md#convokecrloutdated

      - alert: ConvokeCredentialsNotReloading
        expr: |
          max without (id, severity) (
            convoke_condition{id="credentials_not_reloading"} == 1 or convoke_credentials_reload_failing == 1
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its changed credential files"
          runbook: cli/docs/runbook.md#convokecredentialsnotreloading

      # Also fires for a check that flaps, and so passes now and then. Falls during maintenance do not
      # count afterwards.
      - alert: ConvokeCheckFailing
        expr: |
          (
            convoke_check_passing == 0
            or increase(convoke_check_falls_total[5m]) > 2
              unless on (job, instance) max_over_time(convoke_maintenance[5m]) == 1
            or on (job, instance) convoke_condition{id="check_failing"} == 1
          )
          unless on (job, instance) convoke_maintenance == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The check {{ $labels.check }} of {{ $labels.instance }} fails or flaps"
          runbook: cli/docs/runbook.md#convokecheckfailing

      # The conditions that have no alert above. The severity is that of the condition.
      - alert: ConvokeCondition
        expr: |
          count by (job, id, severity) (
            convoke_condition{severity!="info"} == 1
            unless convoke_condition{id=~"no_quorum|partition|downed|discovery_failing|engine_stalled|timers_late"}
            unless convoke_condition{id=~"storage_failing|keys_out_of_sync|certificate_expiring|certificate_invalid|crl_ineffective|crl_outdated"}
            unless convoke_condition{id=~"credentials_not_reloading|members_failed|members_unready|check_failing|no_margin|members_missing"}
            unless convoke_condition{id=~"links_blocked|foreign_seed|name_in_use|rules_differ|static_quorum|withdrawn"}
          )
        for: 15m
        annotations:
          summary: >-
            {{ $value }} node(s) of {{ $labels.job }} report {{ $labels.id }}.
            {{- range printf "topk(1, convoke_condition{job=%q, id=%q} == 1)" $labels.job $labels.id | query }}
            See the status of {{ .Labels.instance }}.{{ end }}
          runbook: cli/docs/runbook.md#convokecondition

      - alert: ConvokeNotice
        expr: |
          convoke_condition{severity="info"} == 1 unless convoke_condition{id="members_in_maintenance"}
          or max by (job, id, severity) (convoke_condition{id="members_in_maintenance"} == 1)
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ or $labels.instance $labels.job }} has reported {{ $labels.id }} for an hour"
          runbook: cli/docs/runbook.md#convokenotice

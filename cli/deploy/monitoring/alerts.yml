# Prometheus alert rules for Convoke. They assume one job per cluster, named convoke or convoke-<name>.
# Cluster-wide conditions raise one alert per job, however many nodes report them.
groups:
  - name: convoke
    rules:
      - alert: ConvokeNoQuorum
        expr: count by (job) (convoke_quorum == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} node(s) of {{ $labels.job }} have no quorum"
          runbook: cli/docs/runbook.md#convokenoquorum

      - alert: ConvokePartition
        expr: count by (job) (convoke_partition == 1)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} node(s) of {{ $labels.job }} see a network partition"
          runbook: cli/docs/runbook.md#convokepartition

      - alert: ConvokeDowned
        expr: count by (job) (convoke_downed == 1)
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} node(s) of {{ $labels.job }} were downed by the split-brain policy"
          runbook: cli/docs/runbook.md#convokedowned

      - alert: ConvokeSeparateClusters
        expr: count by (job) (group by (job, cluster_id) (convoke_node_info)) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} form {{ $value }} clusters"
          runbook: cli/docs/runbook.md#convokeseparateclusters

      - alert: ConvokeTwoHistories
        expr: count by (job) (convoke_hazard{kind="two_histories"} == 1)
        labels: {severity: critical}
        annotations:
          summary: "Two separately formed clusters have met in {{ $labels.job }}"
          runbook: cli/docs/runbook.md#convoketwohistories

      - alert: ConvokeHazard
        expr: count by (job, kind) (convoke_hazard{kind!="two_histories"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} node(s) of {{ $labels.job }} report {{ $labels.kind }}"
          runbook: cli/docs/runbook.md#convokehazard

      - alert: ConvokeQuorumAtRisk
        expr: |
          count by (job) (
            convoke_quorum == 1
            and convoke_voters_unreachable > 0
            and 2 * (convoke_voters_unreachable + 1) >= convoke_voters
            or convoke_quorum == 1 and convoke_voters_unwritable > 0 and convoke_quorum_margin == 0
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} loses its majority if one more voter fails"
          runbook: cli/docs/runbook.md#convokequorumatrisk

      - alert: ConvokeMembersFailed
        expr: max by (job) (convoke_members{state="failed"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} member(s) of {{ $labels.job }} have failed"
          runbook: cli/docs/runbook.md#convokemembersfailed

      - alert: ConvokeViewsDiverged
        expr: |
          count by (job) (
            count_values by (job) (
              "fingerprint", convoke_view_fingerprint and changes(convoke_view_fingerprint[5m]) == 0
            )
          ) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} hold {{ $value }} different member lists"
          runbook: cli/docs/runbook.md#convokeviewsdiverged

      - alert: ConvokeTargetDown
        expr: up{job=~"convoke.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          runbook: cli/docs/runbook.md#convoketargetdown

      - alert: ConvokeNoTargets
        expr: absent(up{job=~"convoke.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no Convoke targets"
          runbook: cli/docs/runbook.md#convokenotargets

      - alert: ConvokeEngineStalled
        expr: convoke_engine_up == 0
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
        expr: avg_over_time(convoke_timer_lateness_seconds[5m]) >= 0.01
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
        expr: count by (job) (convoke_discovery_failing == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Discovery fails on {{ $value }} node(s) of {{ $labels.job }}"
          runbook: cli/docs/runbook.md#convokediscoveryfailing

      - alert: ConvokeStorageFailing
        expr: convoke_storage_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory"
          runbook: cli/docs/runbook.md#convokestoragefailing

      - alert: ConvokeKeysOutOfSync
        expr: convoke_kv_out_of_sync == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The keys of {{ $labels.instance }} match those of no other member"
          runbook: cli/docs/runbook.md#convokekeysoutofsync

      - alert: ConvokeCertificateExpiring
        expr: convoke_certificate_expiring == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires soon, or has expired"
          runbook: cli/docs/runbook.md#convokecertificateexpiring

      - alert: ConvokeCrlIneffective
        expr: convoke_crls_ineffective > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a revocation list that cannot take effect"
          runbook: cli/docs/runbook.md#convokecrlineffective

      - alert: ConvokeCrlOutdated
        expr: convoke_crls_outdated > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a revocation list that is past its next update"
          runbook: cli/docs/runbook.md#convokecrloutdated

      - alert: ConvokeCredentialsNotReloading
        expr: convoke_credentials_reload_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its changed credential files"
          runbook: cli/docs/runbook.md#convokecredentialsnotreloading

      # Also fires for a check that flaps, and so passes now and then.
      - alert: ConvokeCheckFailing
        expr: convoke_check_passing == 0 or increase(convoke_check_falls_total[5m]) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The check {{ $labels.check }} of {{ $labels.instance }} fails or flaps"
          runbook: cli/docs/runbook.md#convokecheckfailing

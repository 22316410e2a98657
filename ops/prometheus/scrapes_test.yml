# promtool test rules scrapes_test.yml: checks that one missing scrape neither ends nor raises an alert.
rule_files: [recording.yml, alerts.yml]
evaluation_interval: 1m
tests:
  # Each alert fires at all 40 evaluations from minute 36 on. A rule with two branches has an alert for each, and so counts 80.
  - name: every alert keeps firing although the scrape at minute 40 is missing
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{database="gone"}', values: 1 stale }
      - { series: 'postrider_build_info{database="never_audited"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_audit_last_success_timestamp_seconds', values: 0x39 stale 0x35 }
      - { series: 'postrider_audit_findings{kind="overdue"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_actors{actor="claimer", state="database_unreachable"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_actors{actor="sender", state="down"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_actor_restarts_total{actor="sender"}', values: 0+1x39 stale 41+1x35 }
      - { series: 'postrider_deliveries_pending{instance="a", channel="scim"}', values: 500x39 stale 500x35 }
      - { series: 'postrider_deliveries_pending{instance="b", channel="scim"}', values: 0x39 stale 0x35 }
      - { series: 'postrider_channel_down{channel="email"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_channel_degraded{channel="email"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_channel_degraded{channel="sms"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_channel_held{channel="email"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_smtp_connections_opened_total{relay="1"}', values: 0+1x39 stale 41+1x35 }
      - { series: 'postrider_deliveries_in_trouble{channel="ssf_push", state="unserved"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_deliveries_in_trouble{channel="ssf_push", state="disagreeing"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_deliveries_in_trouble{channel="ssf_push", state="failed"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="scim", state="retrying", error="503"}', values: 900x39 stale 900x35 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="email", state="held"}', values: 90000x39 stale 90000x35 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="held"}', values: 610000x39 stale 610000x35 }
      - { series: 'postrider_deliveries_blocked{channel="scim"}', values: 1x39 stale 1x35 }
      - { series: 'postrider_deliveries_attempts_total{channel="scim", outcome="retried"}', values: 0+10x39 stale 410+10x35 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="scim", le="300"}', values: 0+10x39 stale 410+10x35 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="scim", le="+Inf"}', values: 0+10x39 stale 410+10x35 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{channel="scim"}', values: 90000x39 stale 90000x35 }
      - { series: 'postrider_channel_max_age_seconds{channel="scim"}', values: 86400x39 stale 86400x35 }
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[39m30s]))
        eval_time: 75m
        exp_samples:
          - { labels: '{alertname="PostriderAbsent"}', value: 40 }
          - { labels: '{alertname="PostriderDatabasesMixed"}', value: 40 }
          - { labels: '{alertname="PostriderDatabaseUnreachable"}', value: 40 }
          - { labels: '{alertname="PostriderNoProgress"}', value: 80 }
          - { labels: '{alertname="PostriderChannelDown"}', value: 40 }
          - { labels: '{alertname="PostriderMailMissing"}', value: 40 }
          - { labels: '{alertname="PostriderMessagesMissing"}', value: 40 }
          - { labels: '{alertname="PostriderOnSpareRelay"}', value: 40 }
          - { labels: '{alertname="PostriderChannelHeld"}', value: 40 }
          - { labels: '{alertname="PostriderReplicasDisagree"}', value: 40 }
          - { labels: '{alertname="PostriderActorDown"}', value: 40 }
          - { labels: '{alertname="PostriderRestarts"}', value: 40 }
          - { labels: '{alertname="PostriderUnsuccessful"}', value: 40 }
          - { labels: '{alertname="PostriderNotAccepted"}', value: 40 }
          - { labels: '{alertname="PostriderFailed"}', value: 40 }
          - { labels: '{alertname="PostriderBlocked"}', value: 40 }
          - { labels: '{alertname="PostriderHeld"}', value: 80 }
          - { labels: '{alertname="PostriderBehind"}', value: 40 }
          - { labels: '{alertname="PostriderOldestPending"}', value: 40 }
          - { labels: '{alertname="PostriderAuditFindings"}', value: 40 }
          - { labels: '{alertname="PostriderAuditStale"}', value: 80 }
      - expr: sum(database:postrider_deliveries_backlog:sum)
        eval_time: 40m
        exp_samples:
          - { labels: '{}', value: 500 }

  - name: the exceptions after `unless` still apply while their samples are missing
    interval: 1m
    input_series:
      - { series: 'postrider_build_info', values: 1x15 }
      - { series: 'postrider_channel_down{channel="ssf_push"}', values: 1x15 }
      - { series: 'postrider_deliveries_in_trouble{channel="ssf_push", state="unserved"}', values: 1x4 stale 1x9 }
      - { series: 'postrider_channel_held{channel="announcement"}', values: 1x4 stale 1x9 }
      - { series: 'postrider_channel_held{channel="email"}', values: 1x4 stale 1x9 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="email", state="retrying", error="450"}', values: 900x15 }
      - { series: 'postrider_deliveries_in_trouble{channel="email", state="retrying", error="450"}', values: 1x4 stale 1x9 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="announcement", state="retrying", error="relay_busy"}', values: 900x4 stale 900x9 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="retrying", error="503"}', values: 900x4 stale 900x9 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{channel="scim"}', values: 90000x15 }
      - { series: 'postrider_channel_max_age_seconds{channel="scim"}', values: 86400x15 }
      - { series: 'postrider_deliveries_in_trouble{channel="scim", state="held"}', values: 1x4 stale 1x9 }
    promql_expr_test:
      - expr: count by (alertname, channel) (ALERTS)
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PostriderNoProgress", channel="ssf_push"}', value: 1 }
          - { labels: '{alertname="PostriderChannelHeld", channel="email"}', value: 1 }

  - name: a missing scrape does not restart the timer
    interval: 1m
    input_series:
      - { series: 'postrider_build_info', values: 1x15 }
      - { series: 'postrider_channel_down{channel="email"}', values: 1 1 stale 1 }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{channel="email"}', value: 1 }

  - name: an alert ends at once with its cause or with NaN, and two minutes after its replica
    interval: 1m
    input_series:
      - { series: 'postrider_build_info', values: 1x15 }
      - { series: 'postrider_channel_down{channel="repaired"}', values: 1x5 0 }
      - { series: 'postrider_channel_down{channel="uncounted"}', values: 1x5 NaN }
      - { series: 'postrider_channel_down{channel="gone"}', values: 1x5 stale }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{}', value: 3 }
      - expr: count by (channel) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{channel="gone"}', value: 1 }
      - expr: count by (channel) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []

  - name: the last sample of a replica that shuts down raises no alert
    interval: 1m
    input_series:
      - { series: 'postrider_build_info', values: 1x15 }
      - { series: 'postrider_actors{actor="claimer", state="stopped"}', values: 0x4 1 stale }
      - { series: 'postrider_actors{actor="claimer", state="database_unreachable"}', values: 0x4 1 stale }
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples: []

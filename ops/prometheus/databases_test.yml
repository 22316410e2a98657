# promtool test rules databases_test.yml: checks that each alert names its database, that a healthy database hides no fault
# of another, and that the recording rules add databases up, but not replicas.
rule_files: [recording.yml, alerts.yml]
evaluation_interval: 1m
tests:
  - name: eu loses one replica of two, and us its only one
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{database="eu", instance="a"}', values: 1x30 }
      - { series: 'postrider_build_info{database="eu", instance="b"}', values: 1x5 stale }
      - { series: 'postrider_build_info{database="us", instance="c"}', values: 1x5 stale _x14 1x10 }
    alert_rule_test:
      - { eval_time: 10m, alertname: PostriderAbsent }
      - eval_time: 15m
        alertname: PostriderAbsent
        exp_alerts:
          - exp_labels: { severity: critical, database: us }
            exp_annotations:
              summary: "us: Prometheus gets no metrics from Postrider."
              description: No replica runs, or Prometheus cannot reach /metrics. Deliveries may not be sent.
              runbook_url: docs/runbooks/absent.md
      - { eval_time: 25m, alertname: PostriderAbsent }

  - name: the only target of us has never answered
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{database="eu", instance="a"}', values: 1x10 }
      - { series: 'up{database="eu", instance="a", job="postrider"}', values: 1x10 }
      - { series: 'up{database="us", instance="c", job="postrider"}', values: 0x10 }
      - { series: 'up{database="shop", instance="d", job="postgres"}', values: 0x10 }
    alert_rule_test:
      - eval_time: 10m
        alertname: PostriderAbsent
        exp_alerts:
          - exp_labels: { severity: critical, database: us }
            exp_annotations:
              summary: "us: Prometheus gets no metrics from Postrider."
              description: No replica runs, or Prometheus cannot reach /metrics. Deliveries may not be sent.
              runbook_url: docs/runbooks/absent.md

  - name: a single database gets its label, and later loses its replica
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="c"}', values: 1x5 stale }
      - { series: 'postrider_build_info{database="us", instance="c"}', values: _x6 1x14 stale }
    alert_rule_test:
      - { eval_time: 20m, alertname: PostriderAbsent }
      - eval_time: 30m
        alertname: PostriderAbsent
        exp_alerts:
          - exp_labels: { severity: critical, database: us }
            exp_annotations:
              summary: "us: Prometheus gets no metrics from Postrider."
              description: No replica runs, or Prometheus cannot reach /metrics. Deliveries may not be sent.
              runbook_url: docs/runbooks/absent.md

  - name: two databases have no label, and the busy one loses its replica
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_pending{instance="a", channel="webhook"}', values: 0x80 }
      - { series: 'postrider_deliveries_pending{instance="c", channel="webhook"}', values: 500x6 stale }
    alert_rule_test:
      - eval_time: 60m
        alertname: PostriderDatabasesMixed
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: Replicas that count as one database report different queues.
              description: A healthy database can hide the faults of another. Give the targets of each database their own label `database`.
              runbook_url: docs/runbooks/databases-mixed.md
      - { eval_time: 70m, alertname: PostriderDatabasesMixed }

  - name: a replica of eu has the label of us
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_pending{database="us", instance="a", channel="webhook"}', values: 3x10 }
      - { series: 'postrider_deliveries_pending{database="us", instance="c", channel="webhook"}', values: 500x10 }
      - { series: 'postrider_deliveries_pending{database="eu", instance="b", channel="webhook"}', values: 3x10 }
    alert_rule_test:
      - eval_time: 10m
        alertname: PostriderDatabasesMixed
        exp_alerts:
          - exp_labels: { severity: warning, database: us }
            exp_annotations:
              summary: "us: Replicas that count as one database report different queues."
              description: A healthy database can hide the faults of another. Give the targets of each database their own label `database`.
              runbook_url: docs/runbooks/databases-mixed.md

  - name: replicas count a burst at different moments, and a new one clears the backlog of the one that it replaces
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_pending{database="eu", instance="a", channel="webhook"}', values: 0x5 900 0 900 900 900 900 0x8 }
      - { series: 'postrider_deliveries_pending{database="eu", instance="b", channel="webhook"}', values: 0x19 }
      - { series: 'postrider_deliveries_pending{database="us", instance="c", channel="webhook"}', values: 500x9 stale }
      - { series: 'postrider_deliveries_pending{database="us", instance="d", channel="webhook"}', values: _x9 0x10 }
    alert_rule_test:
      - { eval_time: 19m, alertname: PostriderDatabasesMixed }

  - name: us has stopped working, and eu has not
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{database="eu", instance="a"}', values: 1x50 }
      - { series: 'postrider_build_info{database="us", instance="c"}', values: 1x50 }
      - { series: 'postrider_actors{database="eu", instance="a", actor="claimer", state="database_unreachable"}', values: 0x50 }
      - { series: 'postrider_actors{database="us", instance="c", actor="claimer", state="database_unreachable"}', values: 3x50 }
      - { series: 'postrider_actors{database="eu", instance="a", actor="sender", state="down"}', values: 0x50 }
      - { series: 'postrider_actors{database="us", instance="c", actor="sender", state="down"}', values: 1x50 }
      - { series: 'postrider_actor_restarts_total{database="eu", instance="a", actor="sender"}', values: 0x50 }
      - { series: 'postrider_actor_restarts_total{database="us", instance="c", actor="sender"}', values: 0+1x50 }
      - { series: 'postrider_deliveries_pending{database="eu", instance="a", channel="webhook"}', values: 900x50 }
      - { series: 'postrider_deliveries_pending{database="us", instance="c", channel="webhook"}', values: 2x50 }
      - { series: 'postrider_claim_deliveries_count{database="eu", instance="a", channel="webhook"}', values: 0+60x50 }
      - { series: 'postrider_claim_deliveries_count{database="us", instance="c", channel="webhook"}', values: 0x50 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{database="eu", instance="a"}', values: 0+60x50 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{database="us", instance="c"}', values: 0x50 }
    alert_rule_test:
      - eval_time: 20m
        alertname: PostriderDatabaseUnreachable
        exp_alerts:
          - exp_labels: { severity: critical, database: us, instance: c }
            exp_annotations:
              summary: "us: Postrider on c cannot use its database."
              description: This replica sends nothing until the database works again. Nothing is lost.
              runbook_url: docs/runbooks/database-unreachable.md
      - eval_time: 20m
        alertname: PostriderActorDown
        exp_alerts:
          - exp_labels: { severity: critical, database: us, instance: c, actor: sender }
            exp_annotations:
              summary: "us: A sender of Postrider on c is down."
              description: Its work is not done on this replica. Postrider tries to restart it every ten seconds.
              runbook_url: docs/runbooks/restarts.md
      - eval_time: 20m
        alertname: PostriderRestarts
        exp_alerts:
          - exp_labels: { severity: warning, database: us, instance: c, actor: sender }
            exp_annotations:
              summary: "us: A sender of Postrider on c keeps restarting."
              description: 10 restarts in ten minutes. Each can delay a message by a minute, or send it twice.
              runbook_url: docs/runbooks/restarts.md
      - eval_time: 20m
        alertname: PostriderNoProgress
        exp_alerts:
          - exp_labels: { severity: critical, database: us, channel: webhook }
            exp_annotations:
              summary: "us: No process serves channel webhook."
              description: 2 deliveries are pending, and no replica has claimed any for five minutes or more.
              runbook_url: docs/runbooks/no-progress.md
      - eval_time: 40m
        alertname: PostriderAuditStale
        exp_alerts:
          - exp_labels: { severity: warning, database: us }
            exp_annotations:
              summary: "us: The queue has not been audited for half an hour or more."
              description: Audits fail or take too long. Deliveries are still sent, but problems in the queue go unnoticed.
              runbook_url: docs/runbooks/audit-stale.md

  - name: no audit of us has ever succeeded
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{database="eu", instance="a"}', values: 1x40 }
      - { series: 'postrider_build_info{database="us", instance="c"}', values: 1x40 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{database="eu", instance="a"}', values: 0+60x40 }
    alert_rule_test:
      - eval_time: 40m
        alertname: PostriderAuditStale
        exp_alerts:
          - exp_labels: { severity: warning, database: us }
            exp_annotations:
              summary: "us: The queue has not been audited for half an hour or more."
              description: Audits fail or take too long. Deliveries are still sent, but problems in the queue go unnoticed.
              runbook_url: docs/runbooks/audit-stale.md

  - name: the small database us fails and falls behind, beside the large and healthy eu
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_attempts_total{database="eu", instance="a", channel="scim", outcome="succeeded"}', values: 0+4800x30 }
      - { series: 'postrider_deliveries_attempts_total{database="eu", instance="b", channel="scim", outcome="succeeded"}', values: 0+960x30 }
      - { series: 'postrider_deliveries_attempts_total{database="us", instance="c", channel="scim", outcome="succeeded"}', values: 0+60x30 }
      - { series: 'postrider_deliveries_attempts_total{database="us", instance="c", channel="scim", outcome="retried"}', values: 0+180x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="eu", instance="a", channel="webhook", le="0.9"}', values: 0+1800x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="us", instance="c", channel="webhook", le="0.9"}', values: 0x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="eu", instance="a", channel="webhook", le="60"}', values: 0+1800x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="us", instance="c", channel="webhook", le="60"}', values: 0x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="eu", instance="a", channel="webhook", le="300"}', values: 0+1800x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="us", instance="c", channel="webhook", le="300"}', values: 0+360x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="eu", instance="a", channel="webhook", le="+Inf"}', values: 0+1800x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{database="us", instance="c", channel="webhook", le="+Inf"}', values: 0+360x30 }
      - { series: 'postrider_deliveries_pending{database="eu", instance="a", channel="webhook"}', values: 700x30 }
      - { series: 'postrider_deliveries_pending{database="eu", instance="b", channel="webhook"}', values: 690x30 }
      - { series: 'postrider_deliveries_pending{database="us", instance="c", channel="webhook"}', values: 50x30 }
      - { series: 'postrider_deliveries_pending{database="us", instance="c", channel="email"}', values: 9x30 }
      - { series: 'postrider_build_info{database="eu", instance="a"}', values: 1x30 }
      - { series: 'postrider_build_info{database="eu", instance="b"}', values: 1x30 }
      - { series: 'postrider_build_info{database="us", instance="c"}', values: 1x30 }
    alert_rule_test:
      - eval_time: 30m
        alertname: PostriderUnsuccessful
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: scim }
            exp_annotations:
              summary: "us: Most attempts in channel scim do not succeed."
              description: 75% of the attempts had to be retried or failed.
              runbook_url: docs/runbooks/unsuccessful.md
      - eval_time: 30m
        alertname: PostriderBehind
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: webhook }
            exp_annotations:
              summary: "us: Channel webhook is falling behind."
              description: Half of its deliveries start more than 3m 0s after they are due.
              runbook_url: docs/runbooks/behind.md
    promql_expr_test:
      - expr: database:postrider_replicas:count
        eval_time: 30m
        exp_samples:
          - { labels: 'database:postrider_replicas:count{database="eu"}', value: 2 }
          - { labels: 'database:postrider_replicas:count{database="us"}', value: 1 }
      - expr: database:postrider_deliveries_backlog:sum
        eval_time: 30m
        exp_samples:
          - { labels: 'database:postrider_deliveries_backlog:sum{database="eu"}', value: 0 }
          - { labels: 'database:postrider_deliveries_backlog:sum{database="us"}', value: 50 }
      - expr: channel:postrider_deliveries_pending:sum
        eval_time: 30m
        exp_samples:
          - { labels: 'channel:postrider_deliveries_pending:sum{channel="webhook"}', value: 750 }
          - { labels: 'channel:postrider_deliveries_pending:sum{channel="email"}', value: 9 }
      - expr: channel:postrider_deliveries_pending:max
        eval_time: 30m
        exp_samples:
          - { labels: 'channel:postrider_deliveries_pending:max{channel="webhook"}', value: 700 }
          - { labels: 'channel:postrider_deliveries_pending:max{channel="email"}', value: 9 }
      - expr: channel_outcome:postrider_deliveries_attempts:rate5m
        eval_time: 30m
        exp_samples:
          - { labels: 'channel_outcome:postrider_deliveries_attempts:rate5m{channel="scim", outcome="succeeded"}', value: 97 }
          - { labels: 'channel_outcome:postrider_deliveries_attempts:rate5m{channel="scim", outcome="retried"}', value: 3 }
      - expr: channel:postrider_deliveries_unsuccessful:ratio_rate5m
        eval_time: 30m
        exp_samples:
          - { labels: 'channel:postrider_deliveries_unsuccessful:ratio_rate5m{channel="scim"}', value: 0.03 }
      - expr: channel:postrider_deliveries_pick_up_delay_seconds:p50_5m
        eval_time: 30m
        exp_samples:
          - { labels: 'channel:postrider_deliveries_pick_up_delay_seconds:p50_5m{channel="webhook"}', value: 0.54 }

  - name: each database has its own limits, and only us has trouble
    interval: 1m
    input_series:
      - { series: 'postrider_channel_max_age_seconds{database="eu", instance="a", channel="scim"}', values: 259200x20 }
      - { series: 'postrider_channel_max_age_seconds{database="us", instance="c", channel="scim"}', values: 3600x20 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{database="eu", instance="a", channel="scim"}', values: 9000x20 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{database="us", instance="c", channel="scim"}', values: 7200x20 }
      - { series: 'postrider_deliveries_in_trouble{database="eu", instance="a", channel="email", state="retrying", error="450"}', values: 3x20 }
      - { series: 'postrider_deliveries_in_trouble{database="us", instance="c", channel="email", state="retrying", error="450"}', values: 10x20 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{database="eu", instance="a", channel="email", state="retrying", error="450"}', values: 3600x20 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{database="us", instance="c", channel="email", state="retrying", error="450"}', values: 900x20 }
      - { series: 'postrider_deliveries_in_trouble{database="eu", instance="a", channel="scim", state="failed", error="400"}', values: 0x20 }
      - { series: 'postrider_deliveries_in_trouble{database="us", instance="c", channel="scim", state="failed", error="400"}', values: 1x20 }
      - { series: 'postrider_deliveries_in_trouble{database="eu", instance="a", channel="scim", state="disagreeing"}', values: 0x20 }
      - { series: 'postrider_deliveries_in_trouble{database="us", instance="c", channel="scim", state="disagreeing"}', values: 1x20 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{database="eu", instance="a", channel="email", state="held", error=""}', values: 60x20 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{database="us", instance="c", channel="email", state="held", error=""}', values: 90000x20 }
      - { series: 'postrider_deliveries_blocked{database="eu", instance="a", channel="scim"}', values: 0x20 }
      - { series: 'postrider_deliveries_blocked{database="us", instance="c", channel="scim"}', values: 7x20 }
      - { series: 'postrider_audit_findings{database="eu", instance="a", kind="out_of_order"}', values: 0x20 }
      - { series: 'postrider_audit_findings{database="us", instance="c", kind="out_of_order"}', values: 3x20 }
      - { series: 'postrider_channel_down{database="eu", instance="a", channel="email"}', values: 0x20 }
      - { series: 'postrider_channel_down{database="us", instance="c", channel="email"}', values: 1x20 }
      - { series: 'postrider_channel_held{database="eu", instance="a", channel="email"}', values: 0x20 }
      - { series: 'postrider_channel_held{database="us", instance="c", channel="email"}', values: 1x20 }
      - { series: 'postrider_channel_degraded{database="eu", instance="a", channel="email"}', values: 0x20 }
      - { series: 'postrider_channel_degraded{database="us", instance="c", channel="email"}', values: 1x20 }
      - { series: 'postrider_channel_degraded{database="eu", instance="a", channel="sms"}', values: 0x20 }
      - { series: 'postrider_channel_degraded{database="us", instance="c", channel="sms"}', values: 1x20 }
    alert_rule_test:
      - { eval_time: 9m, alertname: PostriderMessagesMissing }
      - eval_time: 10m
        alertname: PostriderMessagesMissing
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: sms }
            exp_annotations:
              summary: "us: A large share of the messages in channel sms is not being delivered."
              description: They fail, bounce or are late. `postrider deliveries summary` names the error.
              runbook_url: docs/runbooks/channel-down.md
      - { eval_time: 9m, alertname: PostriderMailMissing }
      - eval_time: 10m
        alertname: PostriderMailMissing
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: email }
            exp_annotations:
              summary: "us: A large share of e-mail is not being delivered."
              description: Password resets may be among it. `postrider deliveries summary` has the relay's answer.
              runbook_url: docs/runbooks/channel-down.md
      - { eval_time: 19m, alertname: PostriderChannelHeld }
      - eval_time: 20m
        alertname: PostriderChannelHeld
        exp_alerts:
          - exp_labels: { severity: critical, database: us, channel: email }
            exp_annotations:
              summary: "us: The whole channel email is still held."
              description: Nothing has been delivered for 20 minutes. Release the channel if the hold was forgotten. A restore, or a crash together with a new address of the database, also holds it.
              runbook_url: docs/runbooks/held.md
      - eval_time: 20m
        alertname: PostriderChannelDown
        exp_alerts:
          - exp_labels: { severity: critical, database: us, channel: email }
            exp_annotations:
              summary: "us: Nothing is being delivered in channel email."
              description: Deliveries are due, and none arrives. `postrider deliveries summary` names the fault and the next step.
              runbook_url: docs/runbooks/channel-down.md
      - eval_time: 20m
        alertname: PostriderOldestPending
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: scim }
            exp_annotations:
              summary: "us: The oldest pending delivery in channel scim is past its maximum age."
              description: It is 2h 0m 0s old. It waits behind a failed delivery, or no replica claims it.
              runbook_url: docs/runbooks/oldest-pending.md
      - eval_time: 20m
        alertname: PostriderNotAccepted
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: email, error: "450" }
            exp_annotations:
              summary: "us: Deliveries in channel email do not get through: 450."
              description: They have been tried again and again for 15m 0s. `postrider deliveries summary` shows the cause.
              runbook_url: docs/runbooks/not-accepted.md
      - eval_time: 20m
        alertname: PostriderFailed
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: scim, error: "400" }
            exp_annotations:
              summary: "us: Deliveries in channel scim have failed for good: 400."
              description: An operator must retry or cancel these dead letters (1). `postrider deliveries summary` names the receiver.
              runbook_url: docs/runbooks/failed.md
      - eval_time: 20m
        alertname: PostriderReplicasDisagree
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: scim }
            exp_annotations:
              summary: "us: The replicas of channel scim have different settings."
              description: The younger ones may send nothing. `postrider deliveries summary` names the setting.
              runbook_url: docs/runbooks/disagree.md
      - eval_time: 20m
        alertname: PostriderHeld
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: email, state: held }
            exp_annotations:
              summary: "us: An operator has held deliveries in channel email for 1d 1h 0m 0s."
              description: Nothing arrives meanwhile. Release them if the hold was forgotten, or once the receiver works.
              runbook_url: docs/runbooks/held.md
      - eval_time: 20m
        alertname: PostriderBlocked
        exp_alerts:
          - exp_labels: { severity: warning, database: us, channel: scim }
            exp_annotations:
              summary: "us: Deliveries in channel scim wait behind one that does not get through."
              description: 7 share an ordering key with it. They are sent when it succeeds or is cancelled.
              runbook_url: docs/runbooks/blocked.md
      - eval_time: 20m
        alertname: PostriderAuditFindings
        exp_alerts:
          - exp_labels: { severity: warning, database: us, kind: out_of_order }
            exp_annotations:
              summary: "us: The audit found a problem in the queue: out_of_order."
              description: 3 found. Run `postrider audit` to see the deliveries and what to do.
              runbook_url: docs/runbooks/audit-findings.md
    promql_expr_test:
      - expr: channel:postrider_deliveries_oldest_pending_age_seconds:max
        eval_time: 20m
        exp_samples:
          - { labels: 'channel:postrider_deliveries_oldest_pending_age_seconds:max{channel="scim"}', value: 9000 }

  - name: the first relay of us is dead until its repair, and eu uses both relays
    interval: 1m
    input_series:
      - { series: 'postrider_smtp_connections_opened_total{database="eu", relay="0"}', values: 0+1x90 }
      - { series: 'postrider_smtp_connections_opened_total{database="eu", relay="1"}', values: 0+1x90 }
      - { series: 'postrider_smtp_connections_opened_total{database="us", relay="0"}', values: 7x80 8x9 }
      - { series: 'postrider_smtp_connections_opened_total{database="us", relay="1"}', values: 0+1x90 }
    alert_rule_test:
      - eval_time: 75m
        alertname: PostriderOnSpareRelay
        exp_alerts:
          - exp_labels: { severity: warning, database: us }
            exp_annotations:
              summary: "us: Mail goes only to a spare relay."
              description: The first relay has had no session for an hour. `postrider doctor` names its fault.
              runbook_url: docs/runbooks/spare-relay.md
      - { eval_time: 82m, alertname: PostriderOnSpareRelay }

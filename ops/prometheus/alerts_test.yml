# promtool test rules alerts_test.yml: checks that each alert fires when it should, and only then.
rule_files: [recording.yml, alerts.yml]
evaluation_interval: 1m
tests:
  - name: all is well, with one dead receiver and a pause without work
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a", version="1"}', values: 1x120 }
      - { series: 'postrider_actors{instance="a", actor="claimer", state="running"}', values: 5x120 }
      - { series: 'postrider_actors{instance="a", actor="claimer", state="database_unreachable"}', values: 0x60 3 0x59 }
      - { series: 'postrider_actors{instance="a", actor="sender", state="down"}', values: 0x120 }
      - { series: 'postrider_actor_restarts_total{instance="a", actor="sender"}', values: 0x60 3x60 }
      - { series: 'postrider_deliveries_pending{instance="a", channel="email"}', values: 1x120 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{instance="a", channel="email"}', values: 0+60x120 }
      - { series: 'postrider_channel_max_age_seconds{instance="a", channel="email"}', values: 86400x120 }
      - { series: 'postrider_claim_deliveries_count{instance="a", channel="email"}', values: 0+60x120 }
      - { series: 'postrider_deliveries_attempts_total{instance="a", channel="email", outcome="succeeded"}', values: 0x120 }
      - { series: 'postrider_deliveries_attempts_total{instance="a", channel="email", outcome="retried"}', values: 0x60 1x30 2x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="email", le="0.1"}', values: 0x60 1x30 2x30 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="email", le="+Inf"}', values: 0x60 1x30 2x30 }
      - { series: 'postrider_audit_findings{instance="a", kind="overdue"}', values: 0x60 4x4 0x56 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x120 }
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="email", state="retrying", error="450"}', values: 3x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="email", state="retrying", error="450"}', values: 3600x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="announcement", state="retrying", error="relay_busy"}', values: 3600x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="announcement", state="retrying", error="bulk_limit"}', values: 3600x120 }
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="email", state="failed", error="550"}', values: 3x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="backchannel_logout", state="retrying", error="503"}', values: 0+60x9 0x111 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="email", state="held", error=""}', values: 0+60x120 }
      - { series: 'postrider_deliveries_blocked{instance="a", channel="scim"}', values: 0x10 5x9 0x101 }
    alert_rule_test:
      - { eval_time: 65m, alertname: PostriderNotAccepted }
      - { eval_time: 65m, alertname: PostriderFailed }
      - { eval_time: 65m, alertname: PostriderBlocked }
      - { eval_time: 65m, alertname: PostriderHeld }
      - { eval_time: 65m, alertname: PostriderAbsent }
      - { eval_time: 65m, alertname: PostriderDatabaseUnreachable }
      - { eval_time: 65m, alertname: PostriderNoProgress }
      - { eval_time: 65m, alertname: PostriderActorDown }
      - { eval_time: 65m, alertname: PostriderRestarts }
      - { eval_time: 100m, alertname: PostriderUnsuccessful }
      - { eval_time: 100m, alertname: PostriderBehind }
      - { eval_time: 100m, alertname: PostriderOldestPending }
      - { eval_time: 65m, alertname: PostriderAuditFindings }
      - { eval_time: 100m, alertname: PostriderAuditStale }

  - name: no replica is scraped
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a", version="1"}', values: 1x10 _x20 }
    alert_rule_test:
      - { eval_time: 10m, alertname: PostriderAbsent }
      - eval_time: 25m
        alertname: PostriderAbsent
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Prometheus gets no metrics from Postrider.
              description: No replica runs, or Prometheus cannot reach /metrics. Deliveries may not be sent.
              runbook_url: docs/runbooks/absent.md

  - name: one replica of two has lost the database
    interval: 1m
    input_series:
      - { series: 'postrider_actors{instance="a", actor="claimer", state="database_unreachable"}', values: 0x5 3x10 }
      - { series: 'postrider_actors{instance="b", actor="claimer", state="database_unreachable"}', values: 0x15 }
    alert_rule_test:
      - eval_time: 10m
        alertname: PostriderDatabaseUnreachable
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: Postrider on a cannot use its database.
              description: This replica sends nothing until the database works again. Nothing is lost.
              runbook_url: docs/runbooks/database-unreachable.md

  - name: two deliveries wait and one of two channels has no claimer
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_pending{instance="a", channel="email"}', values: 2x30 }
      - { series: 'postrider_deliveries_pending{instance="a", channel="announcement"}', values: 2x30 }
      - { series: 'postrider_claim_deliveries_count{instance="a", channel="email"}', values: 0+60x5 300x25 }
      - { series: 'postrider_claim_deliveries_count{instance="a", channel="announcement"}', values: 0+60x30 }
    alert_rule_test:
      - { eval_time: 5m, alertname: PostriderNoProgress }
      - eval_time: 20m
        alertname: PostriderNoProgress
        exp_alerts:
          - exp_labels: { severity: critical, channel: email }
            exp_annotations:
              summary: No process serves channel email.
              description: 2 deliveries are pending, and no replica has claimed any for five minutes or more.
              runbook_url: docs/runbooks/no-progress.md

  - name: no replica has a channel, and two disagree in another
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="webhook", state="unserved"}', values: 3x30 }
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="ssf_push", state="disagreeing"}', values: 1x30 }
    alert_rule_test:
      - { eval_time: 10m, alertname: PostriderReplicasDisagree }
      - eval_time: 10m
        alertname: PostriderNoProgress
        exp_alerts:
          - exp_labels: { severity: critical, channel: webhook }
            exp_annotations:
              summary: No process serves channel webhook.
              description: 3 deliveries are pending, and no replica has claimed any for five minutes or more.
              runbook_url: docs/runbooks/no-progress.md
      - eval_time: 20m
        alertname: PostriderReplicasDisagree
        exp_alerts:
          - exp_labels: { severity: warning, channel: ssf_push }
            exp_annotations:
              summary: The replicas of channel ssf_push have different settings.
              description: The younger ones may send nothing. `postrider deliveries summary` names the setting.
              runbook_url: docs/runbooks/disagree.md

  - name: the relay refuses the login, and a channel without a replica has its own alert
    interval: 1m
    input_series:
      - { series: 'postrider_channel_down{instance="a", channel="email"}', values: 0x5 1x25 }
      - { series: 'postrider_channel_down{instance="a", channel="scim"}', values: 0x30 }
      - { series: 'postrider_channel_down{instance="a", channel="webhook"}', values: 1x30 }
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="webhook", state="unserved"}', values: 3x30 }
    alert_rule_test:
      - { eval_time: 7m, alertname: PostriderChannelDown }
      - eval_time: 10m
        alertname: PostriderChannelDown
        exp_alerts:
          - exp_labels: { severity: critical, channel: email }
            exp_annotations:
              summary: Nothing is being delivered in channel email.
              description: Deliveries are due, and none arrives. `postrider deliveries summary` names the fault and the next step.
              runbook_url: docs/runbooks/channel-down.md

  - name: a sender keeps restarting
    interval: 1m
    input_series:
      - { series: 'postrider_actor_restarts_total{instance="a", actor="sender"}', values: 0+1x30 }
      - { series: 'postrider_actors{instance="a", actor="sender", state="down"}', values: 0x5 1x25 }
    alert_rule_test:
      - eval_time: 20m
        alertname: PostriderRestarts
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, actor: sender }
            exp_annotations:
              summary: A sender of Postrider on a keeps restarting.
              description: 10 restarts in ten minutes. Each can delay a message by a minute, or send it twice.
              runbook_url: docs/runbooks/restarts.md
      - eval_time: 20m
        alertname: PostriderActorDown
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, actor: sender }
            exp_annotations:
              summary: A sender of Postrider on a is down.
              description: Its work is not done on this replica. Postrider tries to restart it every ten seconds.
              runbook_url: docs/runbooks/restarts.md

  - name: three of four attempts do not succeed, and half wait for minutes
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_attempts_total{channel="email", outcome="succeeded"}', values: 0+10x60 }
      - { series: 'postrider_deliveries_attempts_total{channel="email", outcome="retried"}', values: 0+20x60 }
      - { series: 'postrider_deliveries_attempts_total{channel="email", outcome="failed"}', values: 0+10x60 }
      - { series: 'postrider_deliveries_attempts_total{channel="email", outcome="deferred"}', values: 0+90x60 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="email", le="60"}', values: 0x60 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="email", le="300"}', values: 0+10x60 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="email", le="+Inf"}', values: 0+10x60 }
    alert_rule_test:
      - eval_time: 30m
        alertname: PostriderUnsuccessful
        exp_alerts:
          - exp_labels: { severity: warning, channel: email }
            exp_annotations:
              summary: Most attempts in channel email do not succeed.
              description: 75% of the attempts had to be retried or failed.
              runbook_url: docs/runbooks/unsuccessful.md
      - eval_time: 30m
        alertname: PostriderBehind
        exp_alerts:
          - exp_labels: { severity: warning, channel: email }
            exp_annotations:
              summary: Channel email is falling behind.
              description: Half of its deliveries start more than 3m 0s after they are due.
              runbook_url: docs/runbooks/behind.md

  - name: a delivery is past its maximum age
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{instance="a", channel="email"}', values: 90000x30 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{instance="a", channel="scim"}', values: 80000x30 }
      - { series: 'postrider_channel_max_age_seconds{instance="a", channel="email"}', values: 86400x30 }
      - { series: 'postrider_channel_max_age_seconds{instance="b", channel="email"}', values: 86400x30 }
      - { series: 'postrider_channel_max_age_seconds{instance="a", channel="scim"}', values: 86400x30 }
    alert_rule_test:
      - eval_time: 20m
        alertname: PostriderOldestPending
        exp_alerts:
          - exp_labels: { severity: warning, channel: email }
            exp_annotations:
              summary: The oldest pending delivery in channel email is past its maximum age.
              description: It is 1d 1h 0m 0s old. It waits behind a failed delivery, or no replica claims it.
              runbook_url: docs/runbooks/oldest-pending.md

  - name: two audits in a row find something, and then there are no more audits
    interval: 1m
    input_series:
      - { series: 'postrider_audit_findings{instance="a", kind="out_of_order"}', values: 0x5 3x11 _x60 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x15 900x60 }
    alert_rule_test:
      - eval_time: 14m
        alertname: PostriderAuditFindings
        exp_alerts:
          - exp_labels: { severity: warning, kind: out_of_order }
            exp_annotations:
              summary: "The audit found a problem in the queue: out_of_order."
              description: 3 found. Run `postrider audit` to see the deliveries and what to do.
              runbook_url: docs/runbooks/audit-findings.md
      - eval_time: 60m
        alertname: PostriderAuditStale
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The queue has not been audited for half an hour or more.
              description: Audits fail or take too long. Deliveries are still sent, but problems in the queue go unnoticed.
              runbook_url: docs/runbooks/audit-stale.md

  - name: no audit has succeeded since a restart after 40 minutes
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a", version="1"}', values: 1x90 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x40 stale }
    alert_rule_test:
      - { eval_time: 65m, alertname: PostriderAuditStale }
      - eval_time: 80m
        alertname: PostriderAuditStale
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The queue has not been audited for half an hour or more.
              description: Audits fail or take too long. Deliveries are still sent, but problems in the queue go unnoticed.
              runbook_url: docs/runbooks/audit-stale.md

  - name: a webhook that waits for our own overload alerts, and no receiver is blamed
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="webhook", state="retrying", error="replica_overloaded"}', values: 1x20 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="webhook", state="retrying", error="replica_overloaded"}', values: 0+60x20 }
    alert_rule_test:
      - eval_time: 15m
        alertname: PostriderNotAccepted
        exp_alerts:
          - exp_labels: { severity: warning, channel: webhook, error: replica_overloaded }
            exp_annotations:
              summary: "Deliveries in channel webhook do not get through: replica_overloaded."
              description: They have been tried again and again for 15m 0s. `postrider deliveries summary` shows the cause.
              runbook_url: docs/runbooks/not-accepted.md

  # The faults begin after five minutes and are fixed after an hour: a client that refuses connections, a relay that refuses
  # the login, and a stream whose receiver refused one token and keeps deferring another, which others wait behind.
  - name: a night with faults, each of which alerts within 15 minutes, stays until it is fixed, and ends
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="backchannel_logout", state="retrying", error="connection"}', values: 0x5 4x55 0x30 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="backchannel_logout", state="retrying", error="connection"}', values: 0x5 60+60x54 0x30 }
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="email", state="retrying", error="535"}', values: 0x5 900x55 0x30 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="email", state="retrying", error="535"}', values: 0x5 60+60x54 0x30 }
      - { series: 'postrider_deliveries_in_trouble{instance="a", channel="ssf_push", state="failed", error="400"}', values: 0x5 1x55 0x30 }
      - { series: 'postrider_deliveries_blocked{instance="a", channel="ssf_push"}', values: 0x5 7x55 0x30 }
    alert_rule_test:
      - { eval_time: 5m, alertname: PostriderNotAccepted }
      - eval_time: 20m
        alertname: PostriderNotAccepted
        exp_alerts:
          - exp_labels: { severity: warning, channel: backchannel_logout, error: connection }
            exp_annotations:
              summary: "Deliveries in channel backchannel_logout do not get through: connection."
              description: They have been tried again and again for 15m 0s. `postrider deliveries summary` shows the cause.
              runbook_url: docs/runbooks/not-accepted.md
          - exp_labels: { severity: warning, channel: email, error: "535" }
            exp_annotations:
              summary: "Deliveries in channel email do not get through: 535."
              description: They have been tried again and again for 15m 0s. `postrider deliveries summary` shows the cause.
              runbook_url: docs/runbooks/not-accepted.md
      - { eval_time: 65m, alertname: PostriderNotAccepted }
      - eval_time: 20m
        alertname: PostriderFailed
        exp_alerts:
          - exp_labels: { severity: warning, channel: ssf_push, error: "400" }
            exp_annotations:
              summary: "Deliveries in channel ssf_push have failed for good: 400."
              description: An operator must retry or cancel these dead letters (1). `postrider deliveries summary` names the receiver.
              runbook_url: docs/runbooks/failed.md
      - { eval_time: 65m, alertname: PostriderFailed }
      - eval_time: 20m
        alertname: PostriderBlocked
        exp_alerts:
          - exp_labels: { severity: warning, channel: ssf_push }
            exp_annotations:
              summary: Deliveries in channel ssf_push wait behind one that does not get through.
              description: 7 share an ordering key with it. They are sent when it succeeds or is cancelled.
              runbook_url: docs/runbooks/blocked.md
      - { eval_time: 65m, alertname: PostriderBlocked }

  - name: a hold was forgotten
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="email", state="held", error=""}', values: 83400+60x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="scim", state="held_automatically", error=""}', values: 83400+60x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{instance="a", channel="webhook", state="held_by_customer", error=""}', values: 83400+60x120 }
    alert_rule_test:
      - eval_time: 110m
        alertname: PostriderHeld
        exp_alerts:
          - exp_labels: { severity: warning, channel: scim, state: held_automatically }
            exp_annotations:
              summary: Postrider has held deliveries in channel scim for 1d 1h 0m 0s.
              description: Nothing arrives meanwhile. Release them if the hold was forgotten, or once the receiver works.
              runbook_url: docs/runbooks/held.md
          - exp_labels: { severity: warning, channel: email, state: held }
            exp_annotations:
              summary: An operator has held deliveries in channel email for 1d 1h 0m 0s.
              description: Nothing arrives meanwhile. Release them if the hold was forgotten, or once the receiver works.
              runbook_url: docs/runbooks/held.md

  - name: full mailboxes and a newsletter at its rate need no operator
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a"}', values: 1x120 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="email", state="retrying", error="mailbox_full"}', values: 3600x60 }
      - { series: 'postrider_deliveries_in_trouble{channel="email", state="retrying", error="mailbox_full"}', values: 12x60 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="announcement", le="60"}', values: 0x60 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="announcement", le="300"}', values: 0+120x60 }
      - { series: 'postrider_deliveries_pick_up_delay_seconds_bucket{channel="announcement", le="+Inf"}', values: 0+120x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []

  - name: the dead endpoints of customers need no operator, held or not
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a"}', values: 1x120 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="retrying", error="503"}', values: 3600x60 }
      - { series: 'postrider_deliveries_blocked{channel="webhook"}', values: 2x60 }
      - { series: 'postrider_deliveries_attempts_total{channel="webhook", outcome="succeeded"}', values: 0+3x60 }
      - { series: 'postrider_deliveries_attempts_total{channel="webhook", outcome="retried"}', values: 0+5x60 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="held"}', values: 200000x60 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="held_automatically"}', values: 900000x60 }
      - { series: 'postrider_deliveries_in_trouble{channel="webhook", state="held_automatically"}', values: 3x60 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{channel="webhook"}', values: 900000x60 }
      - { series: 'postrider_channel_max_age_seconds{channel="webhook"}', values: 86400x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []

  - name: a wrong webhook key and an endpoint that an operator held a week ago need one
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a"}', values: 1x120 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="retrying", error="webhook_key"}', values: 3600x60 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="held"}', values: 610000x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="PostriderNotAccepted"}', value: 1 }
          - { labels: '{alertname="PostriderHeld"}', value: 1 }

  - name: holding a dead client ends its alert, and raises no other when its logouts pass their maximum age
    interval: 1m
    input_series:
      - { series: 'postrider_build_info{instance="a"}', values: 1x120 }
      - { series: 'postrider_audit_last_success_timestamp_seconds{instance="a"}', values: 0+60x120 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="backchannel_logout", state="retrying", error="503"}', values: 0+60x20 0x99 }
      - { series: 'postrider_deliveries_in_trouble_age_seconds{channel="backchannel_logout", state="held"}', values: 0x20 0+60x99 }
      - { series: 'postrider_deliveries_in_trouble{channel="backchannel_logout", state="held"}', values: 0x20 3x99 }
      - { series: 'postrider_deliveries_oldest_pending_age_seconds{channel="backchannel_logout"}', values: 0+60x120 }
      - { series: 'postrider_channel_max_age_seconds{channel="backchannel_logout"}', values: 3600x120 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="PostriderNotAccepted"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples: []

  - name: a mistyped phone number in a host's channel needs no operator, but a refused key does
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_in_trouble{channel="sms", state="failed", error="invalid_address"}', values: 3x10 }
      - { series: 'postrider_deliveries_in_trouble{channel="sms", state="failed", error="401"}', values: 1x10 }
    promql_expr_test:
      - expr: count by (error) (ALERTS{alertname="PostriderFailed", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{error="401"}', value: 1 }

  - name: a large share is missing in every channel, but only mail and a host's own channels alert for that
    interval: 1m
    input_series:
      - { series: 'postrider_build_info', values: 1x20 }
      - { series: 'postrider_channel_degraded{channel="sms"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="email"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="announcement"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="backchannel_logout"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="scim"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="ssf_poll"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="ssf_push"}', values: 1x14 0x5 }
      - { series: 'postrider_channel_degraded{channel="webhook"}', values: 1x14 0x5 }
    promql_expr_test:
      - expr: count by (alertname, channel) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="PostriderMailMissing", channel="email"}', value: 1 }
          - { labels: '{alertname="PostriderMessagesMissing", channel="sms"}', value: 1 }
    alert_rule_test:
      - { eval_time: 15m, alertname: PostriderMessagesMissing }

  - name: obsolete failures raise no alert, also beside a replica without that gauge, and after a missing scrape
    interval: 1m
    input_series:
      - { series: 'postrider_deliveries_in_trouble{instance="old", channel="sms", state="failed", error="expired"}', values: 2x19 3x10 }
      - { series: 'postrider_deliveries_in_trouble{instance="new", channel="sms", state="failed", error="expired"}', values: 2x19 3x10 }
      - { series: 'postrider_deliveries_obsolete{instance="new", channel="sms", error="expired"}', values: 0x9 2x4 stale 2x14 }
      - { series: 'postrider_deliveries_obsolete{database="other", channel="sms", error="expired"}', values: 9x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="PostriderFailed", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{}', value: 1 }
      - expr: count_over_time(ALERTS{alertname="PostriderFailed"}[9m30s])
        eval_time: 19m
        exp_samples: []
    alert_rule_test:
      - eval_time: 25m
        alertname: PostriderFailed
        exp_alerts:
          - exp_labels: { severity: warning, channel: sms, error: expired }
            exp_annotations:
              summary: "Deliveries in channel sms have failed for good: expired."
              description: An operator must retry or cancel these dead letters (1). `postrider deliveries summary` names the receiver.
              runbook_url: docs/runbooks/failed.md

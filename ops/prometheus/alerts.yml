# runbook_url is a path in the source of Postrider. Put the URL at which you publish the source before it. severity:
# critical needs an operator now, warning needs one today. Each alert judges one `database`, and needs recording.yml.
#
# A failed scrape hides a replica's gauges at once, which would end an alert and restart its `for`. So the rules read gauges
# through last_over_time, also after `unless`. 2m10s covers two scrape intervals of 60 s and the default scrape timeout.
# A newer sample wins at once. Rates need no such help, and PostriderAbsent must see the gap.
groups:
  - name: postrider
    rules:
      - alert: PostriderAbsent
        expr: database:postrider_replicas:count == 0 or on () absent(postrider_build_info)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Prometheus gets no metrics from Postrider."
          description: No replica runs, or Prometheus cannot reach /metrics. Deliveries may not be sent.
          runbook_url: docs/runbooks/absent.md

      # The difference shows only while one of the queues is much longer, so the alert stays for an hour.
      - alert: PostriderDatabasesMixed
        expr: max_over_time(database:postrider_different_queues:group[1h])
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Replicas that count as one database report different queues."
          description: A healthy database can hide the faults of another. Give the targets of each database their own label `database`.
          runbook_url: docs/runbooks/databases-mixed.md

      # `for` outlasts the last samples of a replica that has shut down, here and in PostriderActorDown.
      - alert: PostriderDatabaseUnreachable
        expr: sum by (database, instance) (last_over_time(postrider_actors{state="database_unreachable"}[2m10s])) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Postrider on {{ $labels.instance }} cannot use its database."
          description: This replica sends nothing until the database works again. Nothing is lost.
          runbook_url: docs/runbooks/database-unreachable.md

      - alert: PostriderNoProgress
        expr: |
          (
            database_channel:postrider_deliveries_pending:max > 0
              unless on (database, channel)
            sum by (database, channel) (rate(postrider_claim_deliveries_count[5m])) > 0
          )
            or on (database, channel)
          max by (database, channel) (last_over_time(postrider_deliveries_in_trouble{state="unserved"}[2m10s])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}No process serves channel {{ $labels.channel }}."
          description: "{{ $value }} deliveries are pending, and no replica has claimed any for five minutes or more."
          runbook_url: docs/runbooks/no-progress.md

      # Mail waits for a fault of the relay, for example. PostriderNoProgress covers a channel without a replica.
      # src/model/diagnosis/evidence.rs decides when a channel is down. For webhooks, it takes three deliveries of two customers.
      - alert: PostriderChannelDown
        expr: |
          max by (database, channel) (last_over_time(postrider_channel_down[2m10s])) > 0
            unless on (database, channel)
          last_over_time(postrider_deliveries_in_trouble{state="unserved"}[2m10s]) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Nothing is being delivered in channel {{ $labels.channel }}."
          description: Deliveries are due, and none arrives. `postrider deliveries summary` names the fault and the next step.
          runbook_url: docs/runbooks/channel-down.md

      # The gauge is 1 if over 10 % of the last hour's mail is missing, or 20 % has bounced. It is 0 while the channel is
      # down or held. The other built-in channels have alerts for single receivers.
      - alert: PostriderMailMissing
        expr: max by (database, channel) (last_over_time(postrider_channel_degraded{channel="email"}[2m10s])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}A large share of e-mail is not being delivered."
          description: Password resets may be among it. `postrider deliveries summary` has the relay's answer.
          runbook_url: docs/runbooks/channel-down.md

      # A host's own channels may carry sign-in codes. If all of them bounce, no other alert fires.
      # It takes ten bounces in an hour, or other errors for three people.
      - alert: PostriderMessagesMissing
        expr: |
          max by (database, channel) (
            last_over_time(postrider_channel_degraded{channel!~"announcement|backchannel_logout|email|scim|ssf_poll|ssf_push|webhook"}[2m10s])
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}A large share of the messages in channel {{ $labels.channel }} is not being delivered."
          description: They fail, bounce or are late. `postrider deliveries summary` names the error.
          runbook_url: docs/runbooks/channel-down.md

      # A spare hides the fault of the first relay from all other alerts. A session counts once its login has succeeded.
      # Relays with `bulk=only` do not count. The dashboard's panel "Sessions with relays" shows which relay is in use.
      - alert: PostriderOnSpareRelay
        expr: |
          sum by (database) (increase(postrider_smtp_connections_opened_total{relay!="0"}[1h])) >= 3
            unless on (database)
          increase(postrider_smtp_connections_opened_total{relay="0"}[1h]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Mail goes only to a spare relay."
          description: The first relay has had no session for an hour. `postrider doctor` names its fault.
          runbook_url: docs/runbooks/spare-relay.md

      # A hold is on purpose, so it gets time for a repair. It is critical only if it stops resets or logouts.
      # A hold of all mail raises one alert.
      - alert: PostriderChannelHeld
        expr: |
          max by (database, channel) (last_over_time(postrider_channel_held[2m10s])) > 0
            unless on (database, channel)
          (
            last_over_time(postrider_channel_held{channel="announcement"}[2m10s])
              and on (database)
            last_over_time(postrider_channel_held{channel="email"}[2m10s]) > 0
          )
        for: 20m
        labels:
          severity: '{{ if match "^(email|backchannel_logout)$" $labels.channel }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}The whole channel {{ $labels.channel }} is still held."
          description: Nothing has been delivered for 20 minutes. Release the channel if the hold was forgotten. A restore, or a crash together with a new address of the database, also holds it.
          runbook_url: docs/runbooks/held.md

      # Replicas differ for a few minutes while a setting is changed on purpose.
      - alert: PostriderReplicasDisagree
        expr: max by (database, channel) (last_over_time(postrider_deliveries_in_trouble{state="disagreeing"}[2m10s])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}The replicas of channel {{ $labels.channel }} have different settings."
          description: The younger ones may send nothing. `postrider deliveries summary` names the setting.
          runbook_url: docs/runbooks/disagree.md

      - alert: PostriderActorDown
        expr: sum by (database, instance, actor) (last_over_time(postrider_actors{state=~"down|stopped"}[2m10s])) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}A {{ $labels.actor }} of Postrider on {{ $labels.instance }} is down."
          description: Its work is not done on this replica. Postrider tries to restart it every ten seconds.
          runbook_url: docs/runbooks/restarts.md

      - alert: PostriderRestarts
        expr: sum by (database, instance, actor) (increase(postrider_actor_restarts_total[10m])) > 5
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}A {{ $labels.actor }} of Postrider on {{ $labels.instance }} keeps restarting."
          description: "{{ $value | humanize }} restarts in ten minutes. Each can delay a message by a minute, or send it twice."
          runbook_url: docs/runbooks/restarts.md

      # Webhooks do not count, because the retries to one dead endpoint can outnumber the successes at all others.
      - alert: PostriderUnsuccessful
        expr: |
          database_channel:postrider_deliveries_unsuccessful:ratio_rate5m{channel!="webhook"} > 0.5
            and on (database, channel)
          sum by (database, channel) (increase(postrider_deliveries_attempts_total{outcome=~"retried|failed"}[15m])) > 20
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Most attempts in channel {{ $labels.channel }} do not succeed."
          description: "{{ $value | humanizePercentage }} of the attempts had to be retried or failed."
          runbook_url: docs/runbooks/unsuccessful.md

      # One greylisted mailbox is no fault of the relay, so such answers count only from ten deliveries on. Full mailboxes never count.
      # A newsletter may wait for its turn for hours. Customers fix their own endpoints, so webhooks count only with the service's errors.
      - alert: PostriderNotAccepted
        expr: |
          max by (database, channel, error) (
            last_over_time(postrider_deliveries_in_trouble_age_seconds{state="retrying", error!="mailbox_full"}[2m10s])
          ) > 600
            unless on (database, channel, error)
          max by (database, channel, error) (
            last_over_time(postrider_deliveries_in_trouble{state="retrying", channel=~"email|announcement", error=~"4.."}[2m10s])
          ) < 10
            unless on (database, channel, error)
          last_over_time(postrider_deliveries_in_trouble_age_seconds{channel="announcement", error=~"relay_busy|bulk_limit|too_many_logins"}[2m10s])
            unless on (database, channel, error)
          last_over_time(postrider_deliveries_in_trouble_age_seconds{
            channel="webhook", error!~"webhook_key|secret|missing_.+|database|replica_overloaded|unreadable_payload|panicked|sender_died|effect_failed"
          }[2m10s])
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Deliveries in channel {{ $labels.channel }} do not get through: {{ $labels.error }}."
          description: They have been tried again and again for {{ $value | humanizeDuration }}. `postrider deliveries summary` shows the cause.
          runbook_url: docs/runbooks/not-accepted.md

      # A refused mailbox, a mistyped phone number and a customer's webhook need no operator. Nor does yesterday's expired code.
      # The part after `or` supplies a zero if no replica reports obsolete failures with that error.
      # Of over 10,000 failures, only the latest and a sample are read. The alert ends when all of those are obsolete.
      - alert: PostriderFailed
        expr: |
          max by (database, channel, error) (
            last_over_time(postrider_deliveries_in_trouble{state="failed", channel!~"email|announcement|webhook", error!="invalid_address"}[2m10s])
          )
            -
          max by (database, channel, error) (
            last_over_time(postrider_deliveries_obsolete[2m10s])
              or 0 * last_over_time(postrider_deliveries_in_trouble{state="failed"}[2m10s])
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Deliveries in channel {{ $labels.channel }} have failed for good: {{ $labels.error }}."
          description: "An operator must retry or cancel these dead letters ({{ $value }}). `postrider deliveries summary` names the receiver."
          runbook_url: docs/runbooks/failed.md

      # Webhooks wait only behind those of the same endpoint, which its customer must fix.
      - alert: PostriderBlocked
        expr: max by (database, channel) (last_over_time(postrider_deliveries_blocked{channel!="webhook"}[2m10s])) > 0
        for: 12m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Deliveries in channel {{ $labels.channel }} wait behind one that does not get through."
          description: "{{ $value }} share an ordering key with it. They are sent when it succeeds or is cancelled."
          runbook_url: docs/runbooks/blocked.md

      # A customer may need days for a repair, and can end an automatic hold without an operator.
      - alert: PostriderHeld
        expr: |
          max by (database, channel, state) (
            last_over_time(postrider_deliveries_in_trouble_age_seconds{channel!="webhook", state=~"held|held_automatically"}[2m10s]) > 86400
              or last_over_time(postrider_deliveries_in_trouble_age_seconds{channel="webhook", state="held"}[2m10s]) > 7 * 86400
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}{{ if eq $labels.state \"held\" }}An operator{{ else }}Postrider{{ end }} has held deliveries in channel {{ $labels.channel }} for {{ $value | humanizeDuration }}."
          description: Nothing arrives meanwhile. Release them if the hold was forgotten, or once the receiver works.
          runbook_url: docs/runbooks/held.md

      # Bulk mail waits for hours at the relay's rate. The audit finds it if it stops.
      # A dead endpoint can raise this if it gets most of the channel's attempts.
      - alert: PostriderBehind
        expr: database_channel:postrider_deliveries_pick_up_delay_seconds:p50_5m{channel!="announcement"} > 60
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}Channel {{ $labels.channel }} is falling behind."
          description: Half of its deliveries start more than {{ $value | humanizeDuration }} after they are due.
          runbook_url: docs/runbooks/behind.md

      # A delivery that can be sent fails past MAX_AGE. An older one is held, is blocked by a failure, or is claimed by
      # no worker. A hold is on purpose, and has its own alerts.
      - alert: PostriderOldestPending
        expr: |
          database_channel:postrider_deliveries_oldest_pending_age_seconds:max
            > on (database, channel)
          max by (database, channel) (last_over_time(postrider_channel_max_age_seconds[2m10s]))
            unless on (database, channel)
          last_over_time(postrider_deliveries_in_trouble{state=~"held.*"}[2m10s]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}The oldest pending delivery in channel {{ $labels.channel }} is past its maximum age."
          description: It is {{ $value | humanizeDuration }} old. It waits behind a failed delivery, or no replica claims it.
          runbook_url: docs/runbooks/oldest-pending.md

      # Audits run every five minutes, so this takes two in a row.
      - alert: PostriderAuditFindings
        expr: max by (database, kind) (last_over_time(postrider_audit_findings[2m10s])) > 0
        for: 6m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}The audit found a problem in the queue: {{ $labels.kind }}."
          description: "{{ $value }} found. Run `postrider audit` to see the deliveries and what to do."
          runbook_url: docs/runbooks/audit-findings.md

      # A process has no timestamp before its first audit, so the second part covers audits that fail from the start.
      - alert: PostriderAuditStale
        expr: >-
          time() - max by (database) (last_over_time(postrider_audit_last_success_timestamp_seconds[2m10s])) > 1800
          or (count by (database) (last_over_time(postrider_build_info[2m10s]))
              and count by (database) (last_over_time(postrider_build_info[2m10s] offset 30m))
              unless max by (database) (max_over_time(postrider_audit_last_success_timestamp_seconds[30m])))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.database }}{{ . }}: {{ end }}The queue has not been audited for half an hour or more."
          description: Audits fail or take too long. Deliveries are still sent, but problems in the queue go unnoticed.
          runbook_url: docs/runbooks/audit-stale.md

# Rules for the alerts, and for your own queries. The label `database` comes from the scrape configuration, and a single
# database needs none: see docs/monitoring.md. Every replica of a database reports the same queue gauges, so the rules take
# the largest within a database. alerts.yml explains the window of 2m10s.
#
# A rule's name begins with its labels: `database_channel:…` has a series for each database and channel, and `channel:…`
# covers all databases. A replica omits the gauges of a count or an audit that has failed.
groups:
  - name: postrider-recording
    rules:
      # For each database.

      # A database counts 0 while it has a target that does not answer, and for a day after its last replica was seen.
      - record: database:postrider_replicas:count
        expr: |
          count by (database) (postrider_build_info)
            or 0 * count by (database) (up{job="postrider"})
            or 0 * count by (database) (last_over_time(postrider_build_info{database!=""}[1d]))

      - record: database_channel_outcome:postrider_deliveries_attempts:rate5m
        expr: sum by (database, channel, outcome) (rate(postrider_deliveries_attempts_total[5m]))

      # The share of attempts with a verdict that did not succeed. There is no value while nothing is attempted.
      - record: database_channel:postrider_deliveries_unsuccessful:ratio_rate5m
        expr: |
          sum by (database, channel) (database_channel_outcome:postrider_deliveries_attempts:rate5m{outcome=~"retried|failed"})
            /
          (sum by (database, channel) (database_channel_outcome:postrider_deliveries_attempts:rate5m{outcome=~"succeeded|retried|failed"}) > 0)

      - record: database_channel:postrider_deliveries_pick_up_delay_seconds:p50_5m
        expr: histogram_quantile(0.5, sum by (database, channel, le) (rate(postrider_deliveries_pick_up_delay_seconds_bucket[5m])))

      - record: database_channel:postrider_deliveries_pending:max
        expr: max by (database, channel) (last_over_time(postrider_deliveries_pending[2m10s]))

      - record: database_channel:postrider_deliveries_oldest_pending_age_seconds:max
        expr: max by (database, channel) (last_over_time(postrider_deliveries_oldest_pending_age_seconds[2m10s]))

      # The measure for autoscaling. More replicas do not help deliveries that are held or wait for a retry, so a channel
      # counts only while its deliveries start late.
      - record: database:postrider_deliveries_backlog:sum
        expr: |
          sum by (database) (
            database_channel:postrider_deliveries_pending:max
              and database_channel:postrider_deliveries_pick_up_delay_seconds:p50_5m > 5
          )
            or 0 * count by (database) (database_channel:postrider_deliveries_pending:max)

      # Replicas of one database count at different moments, so their gauges differ. But one does not count ten times as
      # many as another for five minutes on end. Only replicas that counted at both ends of that time are compared.
      # A missing scrape leaves a gap here, which the hour of PostriderDatabasesMixed covers.
      - record: database:postrider_different_queues:group
        expr: |
          group by (database) (
            max by (database, channel) (
              min_over_time(postrider_deliveries_pending[5m])
                and postrider_deliveries_pending and postrider_deliveries_pending offset 5m
            )
              > 10 + 10 *
            min by (database, channel) (
              max_over_time(postrider_deliveries_pending[5m])
                and postrider_deliveries_pending and postrider_deliveries_pending offset 5m
            )
          )

      # Over all databases.

      - record: channel_outcome:postrider_deliveries_attempts:rate5m
        expr: sum by (channel, outcome) (database_channel_outcome:postrider_deliveries_attempts:rate5m)

      - record: channel:postrider_deliveries_unsuccessful:ratio_rate5m
        expr: |
          sum by (channel) (channel_outcome:postrider_deliveries_attempts:rate5m{outcome=~"retried|failed"})
            /
          (sum by (channel) (channel_outcome:postrider_deliveries_attempts:rate5m{outcome=~"succeeded|retried|failed"}) > 0)

      - record: channel:postrider_deliveries_pick_up_delay_seconds:p50_5m
        expr: histogram_quantile(0.5, sum by (channel, le) (rate(postrider_deliveries_pick_up_delay_seconds_bucket[5m])))

      - record: channel:postrider_deliveries_pending:sum
        expr: sum by (channel) (database_channel:postrider_deliveries_pending:max)

      - record: channel:postrider_deliveries_pending:max
        expr: max by (channel) (database_channel:postrider_deliveries_pending:max)

      - record: channel:postrider_deliveries_oldest_pending_age_seconds:max
        expr: max by (channel) (database_channel:postrider_deliveries_oldest_pending_age_seconds:max)

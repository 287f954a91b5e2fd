# Prometheus alerting rules for the metrics of prom-client.ts. They suit the default timeouts, and scrape
# intervals from 15 seconds to 1 minute. docs/guide/operations.md#alerts lists what they do not cover.
groups:
  - name: quorate
    rules:
      - alert: QuorateNotReady
        expr: quorate_is_ready == 0
        for: 2m
        annotations:
          summary: The node has no quorum, has stalled, has diverged or does not keep up. Its log says which.
      - alert: QuorateWritesStuck
        expr: max_over_time(quorate_pending_proposals[3m]) > 0 and changes(quorate_applied_index[3m]) == 0
        for: 1m
        annotations:
          summary: Writes are stuck.
      - alert: QuorateStateMismatch
        expr: quorate_state_mismatches_total > 0
        annotations:
          summary: The members' states differ.
      - alert: QuorateSnapshotsFail
        expr: quorate_snapshot_failures > 0
        for: 5m
        annotations:
          summary: Snapshots or backups fail, so the disk fills up. The log has the cause.
      - alert: QuorateQuotaNear
        expr: sum without (machine) (quorate_data_bytes) > 0.8 * quorate_max_data_bytes
        annotations:
          summary: The data approaches its quota.
      - alert: QuorateMachineProblem
        expr: quorate_machine_problem > 0
        for: 5m
        annotations:
          summary: A machine is paused or still migrating, or its migration or a timer has failed. See `quorate-raft status`.
      - alert: QuorateJobFailing
        expr: quorate_job_failing > 0
        annotations:
          summary: A job has failed or is overdue. `quorate-raft job show NAME` has its history.
      - alert: QuorateMemberDown
        expr: quorate_follower_active == 0
        for: 5m
        annotations:
          summary: A member is down. A learner may have taken over its vote; see `quorate-raft status`.
      - alert: QuorateLeaderUnstable
        expr: increase(quorate_leader_changes_total[15m]) > 3
        annotations:
          summary: The leader is unstable, unless you are deploying.
      - alert: QuorateSlowDisk
        expr: quorate_fsync_duration_seconds{quantile="0.99"} > 0.25
        for: 5m
        annotations:
          summary: The disk is slow compared with the election timeout.
      - alert: QuorateOverloaded
        expr: rate(quorate_overloaded_proposals_total[3m]) > 0
        for: 5m
        annotations:
          summary: The load exceeds the capacity.

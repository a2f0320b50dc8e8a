# Prometheus alert rules for trainfs. List this file under `rule_files`.
# The first group needs only the metrics of trainfs-manager. The second needs those of the servers and mounts,
# and the third those of trainfs-bucket-agent.
groups:
  - name: trainfs-health
    rules:
      # Keeps its last value for as long as no manager reports. To retire the file system OLD, put
      # {fs!="OLD"} before [1d].
      - record: fs:trainfs_health_check_timestamp_seconds:last
        expr: >-
          max by (fs) (trainfs_health_check_timestamp_seconds)
          or last_over_time(fs:trainfs_health_check_timestamp_seconds:last[1d])
      # A manager whose checks have stopped must not outvote the others.
      - alert: TrainfsUnavailable
        expr: min by (fs) (trainfs_health_state unless time() - trainfs_health_check_timestamp_seconds > 600) == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.fs }} is unavailable"
          description: "Run `tfs health` for the cause and the remedy."
      - alert: TrainfsDegraded
        expr: max by (fs, kind, target) (trainfs_health_findings{severity="degraded"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.fs }} is degraded: {{ $labels.kind }} of {{ $labels.target }}"
          description: "Run `tfs health` for the cause and the remedy."
      - alert: TrainfsParityNoMargin
        expr: max by (fs) (trainfs_health_findings{kind="parity_no_margin"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "One more failure makes encoded data of {{ $labels.fs }} unreadable"
          description: "Stop no OSS. Run `tfs health` for the OSTs to bring back."
      - alert: TrainfsKeyExpires
        expr: max by (fs, target) (trainfs_health_findings{kind="key_expires"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.target }} of {{ $labels.fs }} expires within two weeks"
          description: "Run `tfs key rotate NAME --expires TIME`, and install the new file."
      - alert: TrainfsKeyGraceEnds
        expr: max by (fs, target) (trainfs_health_findings{kind="key_grace_ends"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Nodes of {{ $labels.fs }} still use the {{ $labels.target }}"
          description: "Install the new key file on the nodes that `tfs health` names."
      - alert: TrainfsBackupHeld
        expr: max by (fs, target) (trainfs_health_findings{kind="backup_held"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.target }} of {{ $labels.fs }} may lack files, so an earlier one is held"
          description: "Run `tfs backup list`, restore what is missing, and run `tfs backup release`."
      - alert: TrainfsFillingUp
        expr: >-
          sum by (fs) (max by (fs, ost) (trainfs_health_ost_available_bytes))
          / sum by (fs) (max by (fs, ost) (trainfs_health_ost_capacity_bytes)) < 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.fs }} has only {{ $value | humanizePercentage }} of its space left"
          description: "Remove files or add OSTs. A rebuild needs free space too."
      - alert: TrainfsNotWatched
        expr: time() - fs:trainfs_health_check_timestamp_seconds:last > 600
        labels: {severity: warning}
        annotations:
          summary: "No manager has checked {{ $labels.fs }} for 10 minutes"
          description: "Start trainfs-manager. Until then, the other health alerts cannot fire."
      - alert: TrainfsNoManager
        expr: absent(fs:trainfs_health_check_timestamp_seconds:last)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no metrics of any trainfs-manager"
          description: "Set the manager's metrics-listen, and scrape it. Until then, the other health alerts cannot fire."
      - alert: TrainfsAlertsNotDelivered
        expr: trainfs_manager_alerts_failing == 1 or increase(trainfs_manager_alert_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot deliver alerts to its {{ $labels.destination }}"
          description: "The manager's log has the reason. Check the receiver with `trainfs-manager --test-alerts`."

  - name: trainfs-processes
    rules:
      - alert: TrainfsLeaderChanges
        expr: sum by (mdt) (changes(trainfs_mds_leader[30m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.mdt }} keeps changing"
          description: "Check the network between its replicas, and their disks."
      - alert: TrainfsMdtFillingUp
        expr: trainfs_mdt_available_bytes / trainfs_mdt_capacity_bytes < 0.15
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mdt }} on {{ $labels.instance }} has only {{ $value | humanizePercentage }} of its space left"
          description: "Enlarge its disk, or remove files."
      - alert: TrainfsDiskFailed
        expr: trainfs_ost_disk_failed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.ost }} on {{ $labels.instance }} has failed"
          description: "Run `tfs health` for the error and the remedy."
      - alert: TrainfsOstErrors
        expr: sum by (ost) (increase(trainfs_oss_request_errors_total[10m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.ost }} fail"
          description: "Its disk may be full or failing. Read the log of its OSS."
      - alert: TrainfsClientCannotCache
        expr: trainfs_client_may_cache == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mount }} on {{ $labels.instance }} has lost contact with an MDT"
          description: "Check the network between that node and the MDSs."
      - alert: TrainfsClientLostChanges
        expr: increase(trainfs_client_lost_changes_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The client of {{ $labels.mount }} on {{ $labels.instance }} has lost changes"
          description: "Search that client's log for 'lost change', and write those files again."
      - alert: TrainfsClientCrashed
        expr: increase(trainfs_client_crashes_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The client of {{ $labels.mount }} on {{ $labels.instance }} has crashed and was restarted"
          description: "Report it with the archive of `tfs doctor --bundle` from that node."

  # TrainfsDegraded reports a linked bucket that no agent can serve. These rules also report one agent of several.
  - name: trainfs-buckets
    rules:
      - alert: TrainfsBucketAgentDisconnected
        expr: trainfs_bucket_agent_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The bucket agent on {{ $labels.instance }} gets no tasks from the MDS"
          description: "Its log has the reason. It needs an admin key and feature level 13."
      - alert: TrainfsBucketUnreachable
        expr: trainfs_bucket_agent_problem == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The agent on {{ $labels.instance }} cannot use the bucket {{ $labels.bucket }}"
          description: "Run `tfs bucket status` for the reason. Check the network and the credentials."
      # increase() misses the first failure, which creates the series.
      - alert: TrainfsBucketTasksFail
        expr: >-
          sum by (bucket, kind) (
          increase(trainfs_bucket_agent_tasks_total{outcome="failed", kind=~"restore|refresh"}[15m]) > 0
          or (trainfs_bucket_agent_tasks_total{outcome="failed", kind=~"restore|refresh"}
          unless trainfs_bucket_agent_tasks_total offset 15m))
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.kind }} from the bucket {{ $labels.bucket }} has failed"
          description: "The agent's log names the object. After a failed restore, a read has returned an error."

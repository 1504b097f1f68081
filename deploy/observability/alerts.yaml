# Alerts of dui for Prometheus. docs/metrics.md says what to do for each alert.
#
# All nodes of one job must belong to one cluster. On Kubernetes, two clusters
# can have the same job in two namespaces.
groups:
  - name: dui
    interval: 5s
    rules:
      - alert: DuiNoLeader
        expr: max by (namespace, job) (dui_leader_known) == 0
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: The cluster of {{ $labels.job }} has no leader
          description: >-
            No node knows a leader. Membership and shared entries still work. "dui leader"
            gives the reason and the remedy.

      - alert: DuiTwoLeaders
        # Prometheus reads the nodes one after another. So when the leader
        # changes, it can see both the old and the new leader for one interval.
        expr: sum by (namespace, job) (dui_is_leader) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} nodes of {{ $labels.job }} lead'
          description: >-
            These nodes are more than one cluster. Compare their cluster_id: "dui leader
            --json" on each.

      - alert: DuiMemberFailed
        expr: max by (namespace, job) (dui_members{state="failed"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} members of {{ $labels.job }} have failed'
          description: >-
            "dui members" names them, and "dui why NAME" says what was seen. Start a failed
            node again, or run "dui forget NAME" if it does not come back.

      - alert: DuiEntriesFull
        expr: max by (namespace, job) (dui_shared_bytes / dui_shared_bytes_max) > 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Shared entries of {{ $labels.job }} use {{ $value | humanizePercentage }} of their memory'
          description: >-
            At 100 %, nodes refuse further writes (507 entries_full). Delete entries, or raise
            --shared-memory on every node.

      - alert: DuiDiskSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (namespace, job, instance, log, le) (rate(dui_fsync_seconds_bucket[5m]))) > 0.01
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to store a record'
          description: >-
            Every write waits for the disk. Give the data directory a faster disk, or a disk
            of its own.

      - alert: DuiCritical
        expr: count by (namespace, job, condition) (dui_condition == 3)
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} nodes of {{ $labels.job }} report {{ $labels.condition }}'
          description: >-
            Requests fail, or a node cannot do its part. "dui status" on such a node gives the
            cause and the remedy.

      - alert: DuiWarning
        expr: count by (namespace, job, condition) (dui_condition == 2)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} nodes of {{ $labels.job }} report {{ $labels.condition }}'
          description: >-
            Requests still work. "dui status" on such a node gives the cause and the remedy.

      - alert: DuiUnhealthy
        # The leader knows the problems of all members, also of those that nobody scrapes.
        expr: max by (namespace, job) (dui_verdict) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster of {{ $labels.job }} is not healthy
          description: >-
            "dui status" names each problem, its host and its remedy.

      - alert: DuiServiceDown
        expr: max by (namespace, job, name) (dui_service_healthy_instances) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The service {{ $labels.name }} has no healthy instance
          description: >-
            "dui services NAME" says why. "dui service deregister ID" at its node dismisses an
            instance that has crashed.

      - alert: DuiProofRefused
        expr: sum by (namespace, job) (increase(dui_proofs_refused_total[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: A node of {{ $labels.job }} acts as a manager without the managers' key
          description: >-
            The log event "refused" has its address. If "dui keys" shows a missing key, copy
            the current file to that node. Otherwise somebody may have stolen the cluster key.

      - alert: DuiUpgradeUnfinished
        expr: max by (namespace, job) (dui_condition{condition="version_held_back"}) > 0
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: Managers of {{ $labels.job }} hold the cluster version back
          description: >-
            "dui status" names them. Upgrade them, or run "dui forget NAME".

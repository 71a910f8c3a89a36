# Alerts for a Shoal cluster. Every manager reports the same list of problems from its own replica of the state, so the
# rules use max() to deduplicate them.
groups:
  # These rules cover what the managers cannot report. For example, a manager with a full disk cannot store a problem.
  - name: shoal
    rules:
      - alert: ShoalHostDown
        expr: up{job="shoal"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'shoald on {{ $labels.instance }} is not responding'
      - alert: ShoalNoLeader
        expr: max(shoal_raft_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The cluster has no leader: services cannot be changed, and no task can move to another node'
      - alert: ShoalDiskPressure
        expr: shoal_disk_pressure == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.path }} on {{ $labels.instance }} is almost full or read-only: the node receives no new tasks'
      - alert: ShoalContainerNearMemoryLimit
        expr: >-
          container_memory_working_set_bytes / container_spec_memory_limit_bytes > 0.95
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} uses {{ $value | humanizePercentage }} of its memory limit'
      - alert: ShoalProblemsUnknown
        expr: count(shoal_raft_has_leader) unless count(shoal_problems)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'No manager reports the list of problems, so most rules cannot fire: check that Prometheus scrapes the managers'

  # These rules select entries of the list of problems. Other metrics only add labels. ShoalProblem covers the kinds that have no other rule.
  - name: shoal-problems
    rules:
      - alert: ShoalManagerUnreachable
        expr: max(shoal_problem{kind=~"manager-unreachable|quorum-at-risk"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'A manager is unreachable, or one more failure would end the quorum: see shoal status'
      - alert: ShoalNodeNotReady
        expr: >-
          max by (hostname, role) (shoal_node_ready)
          and on (hostname) max by (hostname) (label_replace(shoal_problem{kind="node-down"}, "hostname", "$1", "object", "(.*)"))
          or on (hostname) max by (hostname) (label_replace(shoal_problem{kind="node-down"}, "hostname", "$1", "object", "(.*)"))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.hostname }} is down'
      - alert: ShoalServiceIncomplete
        expr: max by (service) (label_replace(shoal_problem{kind=~"service-incomplete|crash-loop|task-pending"}, "service", "$1", "object", "(.*)"))
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.service }} lacks running tasks: see shoal status'
      - alert: ShoalTaskPending
        expr: max(shoal_problem{kind="task-pending"})
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: 'A task has been pending for minutes: see shoal status'
      - alert: ShoalBackupFailed
        expr: max(shoal_problem{kind=~"backup-failed|volume-backup-failed"})
        labels: {severity: warning}
        annotations:
          summary: 'The last backup of the cluster failed: see shoal backup status'
      - alert: ShoalBackupShrunk
        expr: max(shoal_problem{kind="backup-shrunk"})
        labels: {severity: warning}
        annotations:
          summary: 'A backup is empty or much smaller than earlier ones: see shoal backup status'
      - alert: ShoalBackupUnreadable
        expr: max(shoal_problem{kind="backup-unreadable"})
        labels: {severity: warning}
        annotations:
          summary: 'A stored backup failed its verification: see shoal backup status'
      - alert: ShoalBackupSuspended
        expr: max(shoal_problem{kind="backup-suspended"})
        labels: {severity: warning}
        annotations:
          summary: 'The restored cluster takes no backups: see shoal backup status'
      - alert: ShoalVolumeDegraded
        expr: max by (volume) (label_replace(shoal_problem{kind="volume-degraded"}, "volume", "$1", "object", "(.*)"))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Volume {{ $labels.volume }} is degraded: see shoal volume ls'
      - alert: ShoalVolumeWaiting
        expr: max by (volume) (label_replace(shoal_problem{kind="volume-waiting"}, "volume", "$1", "object", "(.*)"))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'Volume {{ $labels.volume }} cannot be used: see shoal volume ls'
      - alert: ShoalVolumeNearlyFull
        expr: max by (volume) (label_replace(shoal_problem{kind="volume-nearly-full"}, "volume", "$1", "object", "(.*)"))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Volume {{ $labels.volume }} is nearly full: see shoal volume ls'
      - alert: ShoalRouteCertificateExpiring
        expr: max by (host) (label_replace(shoal_problem{kind="certificate-expiring"}, "host", "$1", "object", "(.*)"))
        labels: {severity: critical}
        annotations:
          summary: 'The certificate of {{ $labels.host }} expires soon or has expired: see shoal status'
      - alert: ShoalRouteCertificateFailed
        expr: max by (host) (label_replace(shoal_problem{kind="certificate-failed"}, "host", "$1", "object", "(.*)"))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'No certificate can be obtained for {{ $labels.host }}: see shoal status'
      - alert: ShoalAutoscaleSourceFails
        expr: >-
          max by (service, metric) (shoal_autoscale_source_error) == 1
          and on (service) max by (service) (label_replace(shoal_problem{kind="metric-unreadable"}, "service", "$1", "object", "(.*)"))
          or on (service) max by (service) (label_replace(shoal_problem{kind="metric-unreadable"}, "service", "$1", "object", "(.*)"))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.service }} cannot be autoscaled, because a metric cannot be read: see shoal status'
      - alert: ShoalRouteErrors
        expr: >-
          sum by (service, route) (rate(shoal_http_errors_total[5m])) > 0
          and on (service) max by (service) (label_replace(shoal_problem{kind="route-errors"}, "service", "$1", "object", "(.*)"))
          or on (service) max by (service) (label_replace(shoal_problem{kind="route-errors"}, "service", "$1", "object", "(.*)"))
        labels: {severity: warning}
        annotations:
          summary: 'More than 5% of the requests to a route of {{ $labels.service }} fail, or nearly all are abandoned: see shoal route ls'
      - alert: ShoalProxyFails
        expr: max(shoal_problem{kind=~"proxy-failing|proxy-missing"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'An HTTP proxy has a problem, or no node runs one: see shoal route ls'
      - alert: ShoalProblem
        expr: >-
          max by (kind, severity, object_type, object, stack) (shoal_problem{
            severity!="info",
            kind!~"no-quorum|disk-pressure|manager-unreachable|quorum-at-risk|node-down",
            kind!~"service-incomplete|crash-loop|task-pending|backup-failed|volume-backup-failed",
            kind!~"backup-shrunk|backup-unreadable|backup-suspended|volume-degraded|volume-waiting",
            kind!~"volume-nearly-full|certificate-expiring|certificate-failed|metric-unreadable|route-errors",
            kind!~"proxy-failing|proxy-missing",
          })
        for: 1m
        annotations:
          summary: '{{ $labels.kind }} on {{ $labels.object_type }} {{ $labels.object }}: see shoal status'

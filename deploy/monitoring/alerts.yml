# Alerts for a Shoal cluster. Every manager reports the same cluster-wide metrics from its own replica of the state, so the
# rules use max() to deduplicate them.
groups:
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
          summary: 'The cluster has no leader: containers keep running, but services cannot be changed and failed tasks are not replaced'
      - alert: ShoalManagerUnreachable
        expr: shoal_raft_members_reachable < shoal_raft_members
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Only {{ $value }} managers are reachable from the leader: another failure may cause a loss of quorum'
      - alert: ShoalNodeNotReady
        expr: max by (hostname, role) (shoal_node_ready) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.role }} {{ $labels.hostname }} is not ready'
      - alert: ShoalDiskPressure
        expr: shoal_disk_pressure == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.path }} on {{ $labels.instance }} is almost full or read-only: the node receives no new tasks'
      - alert: ShoalServiceIncomplete
        expr: >-
          max by (service) (shoal_service_tasks_running{mode=~"replicated|global"})
          < max by (service) (shoal_service_tasks_desired{mode=~"replicated|global"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.service }} has {{ $value }} running tasks, fewer than desired'
      - alert: ShoalTaskPending
        expr: max(shoal_task_longest_pending_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: 'A task has been pending for {{ $value | humanizeDuration }}: see docker service ps'
      - alert: ShoalBackupFailed
        expr: max(shoal_backup_failed) == 1
        labels: {severity: warning}
        annotations:
          summary: 'The last backup of the cluster failed: see shoal backup status'
      - alert: ShoalBackupShrunk
        expr: max(shoal_backup_shrunk) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A backup is empty or much smaller than earlier ones: see shoal backup status'
      - alert: ShoalBackupUnreadable
        expr: max(shoal_backup_unreadable) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A stored backup failed its verification: see shoal backup status'
      - alert: ShoalBackupSuspended
        expr: max(shoal_backup_suspended) == 1
        labels: {severity: warning}
        annotations:
          summary: 'The restored cluster takes no backups: see shoal backup status'
      - alert: ShoalVolumeDegraded
        expr: max by (volume) (shoal_volume_health{health="degraded"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Volume {{ $labels.volume }} is degraded: see shoal volume ls'
      - alert: ShoalVolumeWaiting
        expr: max by (volume) (shoal_volume_health{health="waiting"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Volume {{ $labels.volume }} cannot be used: see shoal volume ls'
      - alert: ShoalVolumeNearlyFull
        expr: >-
          max by (volume) (shoal_volume_used_bytes / (shoal_volume_used_bytes + shoal_volume_free_bytes)) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Volume {{ $labels.volume }} is {{ $value | humanizePercentage }} full'
      - alert: ShoalRouteCertificateExpiring
        expr: >-
          max by (host) (shoal_route_certificate_expiry_timestamp_seconds) - time()
          and max by (host) (shoal_route_certificate_expiring) == 1
        labels: {severity: critical}
        annotations:
          summary: 'The certificate of {{ $labels.host }} expires in {{ $value | humanizeDuration }}: see shoal doctor'
      - alert: ShoalRouteCertificateFailed
        expr: max by (host) (shoal_route_certificate_failures) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'No certificate can be obtained for {{ $labels.host }}: see shoal doctor'
      - alert: ShoalAutoscaleSourceFails
        expr: max by (service, metric) (shoal_autoscale_source_error) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.service }} cannot be autoscaled on {{ $labels.metric }}, because the metric cannot be read'
      - alert: ShoalRouteErrors
        expr: >-
          sum by (service, route) (rate(shoal_http_errors_total[5m]))
          / sum by (service, route) (rate(shoal_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to the route {{ $labels.route }} of {{ $labels.service }} fail'
      - alert: ShoalProxyFails
        expr: max(shoal_http_proxies_failing) > 0 or max(shoal_http_proxies) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'An HTTP proxy has a problem, or no node runs one: see shoal route ls'
      - alert: ShoalContainerNearMemoryLimit
        expr: >-
          container_memory_working_set_bytes / container_spec_memory_limit_bytes > 0.95
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} uses {{ $value | humanizePercentage }} of its memory limit'

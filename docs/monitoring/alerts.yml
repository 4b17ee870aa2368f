# Alerts for Prometheus. docs/guides/monitoring.md says what to do about each.
groups:
  - name: rimrock
    rules:
      - alert: RimrockMasterDown
        expr: up{job=~"rimrock.*"} == 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape the Rimrock master at {{ $labels.instance }}."
      - alert: RimrockAgentDown
        expr: rimrock_agent_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The agent on {{ $labels.hostname }} is not responding."
      - alert: RimrockAgentDiskFull
        expr: rimrock_agent_disk_available_bytes / rimrock_agent_disk_bytes < 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.hostname }} has less than 5% free space."
      - alert: RimrockTasksFailing
        expr: |
          (sum without (state) (increase(rimrock_tasks_ended_total{state=~"failed|error|lost|dropped"}[15m])) >= 5)
            / sum without (state) (increase(rimrock_tasks_ended_total[15m])) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 25% of the tasks that terminated in the last 15 minutes failed."
      - alert: RimrockLaunchStuck
        expr: rimrock_oldest_launch_age_seconds > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A task has been starting for more than 10 minutes."
      - alert: RimrockClusterFull
        expr: rimrock_resource_allocated / (rimrock_resource_capacity - rimrock_resource_unavailable) > 0.9
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "More than 90% of the cluster's {{ $labels.resource }} is allocated to tasks."
      - alert: RimrockFrameworkDisconnected
        expr: rimrock_framework_disconnected > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The framework {{ $labels.framework }} is disconnected."
      - alert: RimrockMasterBusy
        expr: rate(rimrock_master_waiting_requests_total[5m]) / rate(rimrock_master_commits_total[5m]) > 50
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "On average, more than 50 requests are waiting for the master."
      - alert: RimrockHistoryFailing
        expr: rimrock_history_failing == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Writes to the history database are failing."
      - alert: RimrockHooksFailing
        expr: rimrock_hooks_failing > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Deliveries to a webhook are failing."
      - alert: RimrockAccessExpiring
        expr: rimrock_hooks_expiring + rimrock_tokens_expiring > 0
        labels: { severity: warning }
        annotations:
          summary: "A token or webhook expires within two weeks. See rimrock status."
  - name: rimrock-workloads
    rules:
      - alert: RimrockServiceDown
        expr: rimrock_service_instances_ready == 0 and rimrock_service_instances_wanted > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "The service {{ $labels.service }} has no ready instance."
      - alert: RimrockServiceDegraded
        expr: (rimrock_service_instances_ready > 0) < rimrock_service_instances_wanted
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The service {{ $labels.service }} has fewer ready instances than desired."
      - alert: RimrockServiceRequestsFailing
        expr: |
          (sum without (reason) (increase(rimrock_service_request_failures_total[5m])) >= 5)
            / increase(rimrock_service_requests_total[5m]) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 5% of the requests to the service {{ $labels.service }} fail."
      - alert: RimrockJobFailing
        expr: rimrock_job_consecutive_failures > 0 and rimrock_job_troubled == 1
        labels: { severity: warning }
        annotations:
          summary: "The job {{ $labels.job_name }} failed its most recent run."
      - alert: RimrockJobBehind
        expr: rimrock_job_troubled == 1 and rimrock_job_consecutive_failures == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The job {{ $labels.job_name }} is late, slow or skipping runs."
      - alert: RimrockJobNotSucceeding
        expr: time() - rimrock_job_last_success_timestamp_seconds > 26 * 3600 and rimrock_job_troubled == 1
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The job {{ $labels.job_name }} has not succeeded for more than a day."
      - alert: RimrockWorkloadsNotScraped
        expr: rimrock_built_in_up == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The metrics for {{ $labels.name }} are missing from the scrape, so their alerts cannot fire."
  - name: rimrock-limits
    rules:
      - alert: RimrockAgentsNotScraped
        expr: rimrock_scrape_omitted{kind="agents"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster is too large for one scrape, so some agents are omitted. Use /metrics/targets for service discovery."
      - alert: RimrockStoreFull
        expr: rimrock_store_size_bytes > 8e9
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The master's database is above 8 GB, close to Cloudflare's limit of 10 GB."
      - alert: RimrockHistoryDropped
        expr: increase(rimrock_history_dropped_events_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Events were dropped because the queue for the history database was full."

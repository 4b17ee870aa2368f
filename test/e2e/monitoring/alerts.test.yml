# For `promtool test rules`. Each alert must fire for the instance "bad", and not for "good".
rule_files: [../../../docs/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{instance="bad",job="rimrock"}', values: "0+0x60" }
      - { series: 'up{instance="good",job="rimrock"}', values: "1+0x60" }
      - { series: 'rimrock_agent_up{instance="bad",hostname="h"}', values: "0+0x60" }
      - { series: 'rimrock_agent_up{instance="good",hostname="h"}', values: "1+0x37 0+0x22" }
      - { series: 'rimrock_agent_disk_available_bytes{instance="bad",hostname="h"}', values: "4+0x60" }
      - { series: 'rimrock_agent_disk_bytes{instance="bad",hostname="h"}', values: "100+0x60" }
      - { series: 'rimrock_agent_disk_available_bytes{instance="good",hostname="h"}', values: "5+0x60" }
      - { series: 'rimrock_agent_disk_bytes{instance="good",hostname="h"}', values: "100+0x60" }
      - { series: 'rimrock_tasks_ended_total{instance="bad",state="failed"}', values: "0+1x60" }
      - { series: 'rimrock_tasks_ended_total{instance="bad",state="finished"}', values: "0+2x60" }
      - { series: 'rimrock_tasks_ended_total{instance="good",state="failed"}', values: "0+1x60" }
      - { series: 'rimrock_tasks_ended_total{instance="good",state="finished"}', values: "0+4x60" }
      - { series: 'rimrock_oldest_launch_age_seconds{instance="bad"}', values: "0+60x60" }
      - { series: 'rimrock_oldest_launch_age_seconds{instance="good"}', values: "30+0x60" }
      - { series: 'rimrock_resource_allocated{instance="bad",resource="gpus"}', values: "10+0x60" }
      - { series: 'rimrock_resource_capacity{instance="bad",resource="gpus"}', values: "20+0x60" }
      - { series: 'rimrock_resource_allocated{instance="good",resource="gpus"}', values: "0+0x60" }
      - { series: 'rimrock_resource_capacity{instance="good",resource="gpus"}', values: "0+0x60" }
      - { series: 'rimrock_framework_disconnected{instance="bad",framework="web"}', values: "1+0x60" }
      - { series: 'rimrock_framework_disconnected{instance="good",framework="web"}', values: "0+0x60" }
      - { series: 'rimrock_master_commits_total{instance="bad"}', values: "0+300x60" }
      - { series: 'rimrock_master_waiting_requests_total{instance="bad"}', values: "0+30000x60" }
      - { series: 'rimrock_master_commits_total{instance="good"}', values: "0+1500x60" }
      - { series: 'rimrock_master_waiting_requests_total{instance="good"}', values: "0+30000x60" }
      - { series: 'rimrock_master_load1{instance="good"}', values: "1+0x60" }
      - { series: 'rimrock_master_commits_total{instance="idle"}', values: "7+0x60" }
      - { series: 'rimrock_master_waiting_requests_total{instance="idle"}', values: "7+0x60" }
      - { series: 'rimrock_history_failing{instance="bad"}', values: "1+0x60" }
      - { series: 'rimrock_history_failing{instance="good"}', values: "0+0x60" }
      - { series: 'rimrock_hooks_expiring{instance="bad"}', values: "0+0x60" }
      - { series: 'rimrock_tokens_expiring{instance="bad"}', values: "1+0x60" }
      - { series: 'rimrock_hooks_expiring{instance="good"}', values: "0+0x60" }
      - { series: 'rimrock_tokens_expiring{instance="good"}', values: "0+0x60" }
      - { series: 'rimrock_hooks_failing{instance="bad"}', values: "1+0x60" }
      - { series: 'rimrock_hooks_failing{instance="good"}', values: "0+0x60" }
      - { series: 'rimrock_scrape_omitted{instance="bad",kind="agents"}', values: "3+0x60" }
      - { series: 'rimrock_scrape_omitted{instance="good",kind="agents"}', values: "0+0x60" }
      - { series: 'rimrock_store_size_bytes{instance="bad"}', values: "9e9+0x60" }
      - { series: 'rimrock_store_size_bytes{instance="good"}', values: "1e9+0x60" }
      - { series: 'rimrock_history_dropped_events_total{instance="bad"}', values: "0+0x20 7+0x39" }
      - { series: 'rimrock_history_dropped_events_total{instance="good"}', values: "7+0x60" }
      - { series: 'rimrock_resource_unavailable{instance="bad",resource="gpus"}', values: "10+0x60" }
      - { series: 'rimrock_resource_unavailable{instance="good",resource="gpus"}', values: "0+0x60" }
      - { series: 'rimrock_service_instances_ready{instance="bad",service="/db"}', values: "0+0x60" }
      - { series: 'rimrock_service_instances_wanted{instance="bad",service="/db"}', values: "1+0x60" }
      - { series: 'rimrock_service_instances_ready{instance="bad",service="/web"}', values: "1+0x60" }
      - { series: 'rimrock_service_instances_wanted{instance="bad",service="/web"}', values: "2+0x60" }
      - { series: 'rimrock_service_instances_ready{instance="good",service="/web"}', values: "2+0x60" }
      - { series: 'rimrock_service_instances_wanted{instance="good",service="/web"}', values: "2+0x60" }
      - { series: 'rimrock_service_instances_ready{instance="good",service="/off"}', values: "0+0x60" }
      - { series: 'rimrock_service_instances_wanted{instance="good",service="/off"}', values: "0+0x60" }
      - { series: 'rimrock_service_requests_total{instance="bad",service="/web"}', values: "0+100x60" }
      - { series: 'rimrock_service_request_failures_total{instance="bad",service="/web",reason="error"}', values: "0+3x60" }
      - { series: 'rimrock_service_request_failures_total{instance="bad",service="/web",reason="abandoned"}', values: "0+3x60" }
      - { series: 'rimrock_service_requests_total{instance="good",service="/web"}', values: "0+100x60" }
      - { series: 'rimrock_service_request_failures_total{instance="good",service="/web",reason="error"}', values: "0+4x60" }
      - { series: 'rimrock_service_requests_total{instance="good",service="/quiet"}', values: "0+0.5x60" }
      - { series: 'rimrock_service_request_failures_total{instance="good",service="/quiet",reason="error"}', values: "0+0.5x60" }
      - { series: 'rimrock_job_consecutive_failures{instance="bad",job_name="backup"}', values: "2+0x60" }
      - { series: 'rimrock_job_troubled{instance="bad",job_name="backup"}', values: "1+0x60" }
      - { series: 'rimrock_job_last_success_timestamp_seconds{instance="bad",job_name="backup"}', values: "-100000+0x60" }
      - { series: 'rimrock_job_consecutive_failures{instance="bad",job_name="late"}', values: "0+0x60" }
      - { series: 'rimrock_job_troubled{instance="bad",job_name="late"}', values: "1+0x60" }
      - { series: 'rimrock_job_last_success_timestamp_seconds{instance="bad",job_name="late"}', values: "0+0x60" }
      - { series: 'rimrock_job_consecutive_failures{instance="good",job_name="monthly"}', values: "0+0x60" }
      - { series: 'rimrock_job_troubled{instance="good",job_name="monthly"}', values: "0+0x60" }
      - { series: 'rimrock_job_last_success_timestamp_seconds{instance="good",job_name="monthly"}', values: "-100000+0x60" }
      - { series: 'rimrock_job_consecutive_failures{instance="good",job_name="paused"}', values: "2+0x60" }
      - { series: 'rimrock_job_troubled{instance="good",job_name="paused"}', values: "0+0x60" }
      - { series: 'rimrock_job_last_success_timestamp_seconds{instance="good",job_name="paused"}', values: "-100000+0x60" }
      - { series: 'rimrock_built_in_up{instance="bad",name="jobs"}', values: "0+0x60" }
      - { series: 'rimrock_built_in_up{instance="good",name="jobs"}', values: "1+0x60" }
    alert_rule_test:
      - alertname: RimrockMasterDown
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, job: rimrock, severity: critical }
            exp_annotations: { summary: "Prometheus cannot scrape the Rimrock master at bad." }
      - alertname: RimrockAgentDown
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, hostname: h, severity: warning }
            exp_annotations: { summary: "The agent on h is not responding." }
      - alertname: RimrockAgentDiskFull
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, hostname: h, severity: warning }
            exp_annotations: { summary: "The disk of h has less than 5% free space." }
      - alertname: RimrockTasksFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations: { summary: "More than 25% of the tasks that terminated in the last 15 minutes failed." }
      - alertname: RimrockLaunchStuck
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations: { summary: "A task has been starting for more than 10 minutes." }
      - alertname: RimrockClusterFull
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, resource: gpus, severity: warning }
            exp_annotations: { summary: "More than 90% of the cluster's gpus is allocated to tasks." }
      - alertname: RimrockFrameworkDisconnected
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, framework: web, severity: warning }
            exp_annotations: { summary: "The framework web is disconnected." }
      - alertname: RimrockMasterBusy
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations: { summary: "On average, more than 50 requests are waiting for the master." }
      - alertname: RimrockHistoryFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations: { summary: "Writes to the history database are failing." }
      - alertname: RimrockAccessExpiring
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations: { summary: "A token or webhook expires within two weeks. See rimrock status." }
      - alertname: RimrockHooksFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations: { summary: "Deliveries to a webhook are failing." }
      - alertname: RimrockAgentsNotScraped
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, kind: agents, severity: warning }
            exp_annotations: { summary: "The cluster is too large for one scrape, so some agents are omitted. Use /metrics/targets for service discovery." }
      - alertname: RimrockStoreFull
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations: { summary: "The master's database is above 8 GB, close to Cloudflare's limit of 10 GB." }
      - alertname: RimrockHistoryDropped
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations: { summary: "Events were dropped because the queue for the history database was full." }
      - alertname: RimrockServiceDown
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, service: /db, severity: critical }
            exp_annotations: { summary: "The service /db has no ready instance." }
      - alertname: RimrockServiceDegraded
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, service: /web, severity: warning }
            exp_annotations: { summary: "The service /web has fewer ready instances than desired." }
      - alertname: RimrockServiceRequestsFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, service: /web, severity: warning }
            exp_annotations: { summary: "More than 5% of the requests to the service /web fail." }
      - alertname: RimrockJobFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, job_name: backup, severity: warning }
            exp_annotations: { summary: "The job backup failed its most recent run." }
      - alertname: RimrockJobBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, job_name: late, severity: warning }
            exp_annotations: { summary: "The job late is late, slow or skipping runs." }
      - alertname: RimrockJobNotSucceeding
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, job_name: backup, severity: critical }
            exp_annotations: { summary: "The job backup has not succeeded for more than a day." }
      - alertname: RimrockWorkloadsNotScraped
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: bad, name: jobs, severity: critical }
            exp_annotations: { summary: "The metrics for jobs are missing from the scrape, so their alerts cannot fire." }

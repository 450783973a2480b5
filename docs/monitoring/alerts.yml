# Prometheus alert rules for renew. Name this file in `rule_files`; see ../monitoring.md.
groups:
  - name: renew
    rules:
      - alert: RenewDown
        expr: up{job="renew"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "renew on {{ $labels.instance }} does not answer; see `systemctl status renew`"
      - alert: RenewRunOverdue
        expr: >-
          renew_service_overdue_timestamp_seconds < time()
          unless ignoring (state) renew_service_state{state="paused"} == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} has missed three runs; see `renew status`"
      - alert: RenewServiceFailing
        expr: >-
          renew_service_failing == 1
          unless ignoring (state) renew_service_state{state=~"quarantined|rolled_back"} == 1
          unless (renew_quarantined > 0 and ignoring (state) renew_service_state{state="unverified"} == 1)
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The runs of {{ $labels.service }} fail; see `renew status`"
      # Unlike the health itself, this leaves out a check that has never passed, and one that is acknowledged.
      - alert: RenewUnhealthy
        expr: renew_needs_human{reason="stays_unhealthy"}
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} stays unhealthy; see `renew why {{ $labels.service }}`"
      - alert: RenewContainerDown
        expr: >-
          max without (health) (renew_compose_service_health{health=~"down|crashing"})
          and ignoring (git) renew_compose_service_git{git="matches"}
          unless ignoring (project, compose_service, state) renew_service_state{state="paused"} == 1
          unless ignoring (project, compose_service) renew_service_failing == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.compose_service }} of {{ $labels.service }} does not run; see `renew status`"
      - alert: RenewQuarantined
        expr: renew_quarantined > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A change of {{ $labels.service }} failed; see `renew why {{ $labels.service }}`"
      - alert: RenewChangeRefused
        expr: renew_service_state{state="refused"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A change of {{ $labels.service }} is refused; see `renew plan`"
      - alert: RenewFetchFailing
        expr: renew_fetch_ok == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot follow its repository; see `renew status`"
      - alert: RenewRegistryFailing
        expr: renew_needs_human{reason="image_unknown"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} gets no image updates; see `renew status`"
      - alert: RenewConfigRejected
        expr: renew_config_ok == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "renew.json on {{ $labels.instance }} does not load; see `renew validate`"
      - alert: RenewHostProblem
        expr: >-
          renew_needs_human{service=""}
          unless on (job, instance) (renew_fetch_ok == 0 or renew_config_ok == 0)
          or renew_needs_human{reason="disk_read_only"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.reason }}; see `renew status`"
      - alert: RenewLeaseHeld
        expr: renew_lease_held > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} keeps other hosts from changing; see `renew status`"
      - alert: RenewComponentDown
        expr: renew_component_up == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.component }} of renew has trouble; see `renew status`"
      - alert: RenewNoticesFailing
        expr: increase(renew_notices_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot send notifications; see `journalctl -u renew`"

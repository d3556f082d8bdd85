# Built-in playbooks. Keep every trace of the suspected service for ten minutes and, if a webhook
# URL is configured, send a notification.
playbooks:
  - name: boost-root-cause-sampling
    when: cause.confidence >= 0.3 && cause.kind != "OVERLOAD"
    steps:
      - sampling_boost: {service: "${cause.service_id}", ratio: "1", for: 10m}
      - when: webhook_url != ""
        webhook: {url: "${webhook_url}", message: "${incident.title}: ${cause.explanation}"}

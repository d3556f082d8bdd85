# Playbooks for the demo shop. "triflow all --demo" loads them with the actual address of the control
# API. The verification periods are shorter than is advisable in production.
playbooks:
  - name: shop-rollback
    description: Roll back a faulty version in the demo shop.
    match: {fault_types: [bad_deploy], min_confidence: 0.5}
    when: HasSuffix(cause.service_id, ",namespace=shop,environment=demo")
    verify: {stable_for: 15s, timeout: 2m}
    steps:
      - webhook:
          url: http://127.0.0.1:7070/webhook
          dry_run_url: http://127.0.0.1:7070/webhook
          undo_url: http://127.0.0.1:7070/webhook
          data: {operation: rollback}

  - name: shop-restart
    description: Restart a failing service of the demo shop.
    match: {fault_types: [errors], min_confidence: 0.5}
    when: HasSuffix(cause.service_id, ",namespace=shop,environment=demo") and cause.restartable == true
    verify: {stable_for: 15s, timeout: 2m}
    steps:
      - webhook:
          url: http://127.0.0.1:7070/webhook
          dry_run_url: http://127.0.0.1:7070/webhook
          data: {operation: restart}

  - name: shop-scale
    description: Add replicas to a slow service of the demo shop.
    match: {fault_types: [cpu, overload, slow_code], min_confidence: 0.5}
    when: HasSuffix(cause.service_id, ",namespace=shop,environment=demo")
    verify: {stable_for: 15s, timeout: 45s}
    steps:
      - webhook:
          url: http://127.0.0.1:7070/webhook
          dry_run_url: http://127.0.0.1:7070/webhook
          undo_url: http://127.0.0.1:7070/webhook
          data: {operation: scale, replicas: "4"}

# Mild, consecutive and simultaneous faults.
duration: 1207
rate: 7
env: [OTEL_METRIC_EXPORT_INTERVAL=10000, OTEL_METRIC_EXPORT_TIMEOUT=10000, STORE_TIMEOUT_MS=1500]
settings:
  storefront: {timeoutMs: 3000}
  orders: {timeoutMs: 2000}
steps:
  - name: sequence-slow-query
    at: 120
    for: 50
    action: slow-select
    service: postgresql
    table: products
    delay: 0.2
    kind: slow_dependency
  - name: sequence-payments-errors
    at: 170
    for: 50
    action: set
    service: payments
    settings: {errorRatio: 0.8}
    kind: errors
  - name: mild-catalog-slow-code
    at: 270
    for: 50
    action: set
    service: catalog
    settings: {sleepMs: 30}
    kind: slow_code
  - name: pair-catalog-slow-code
    at: 370
    for: 50
    action: set
    service: catalog
    settings: {sleepMs: 250}
    kind: slow_code
  - name: pair-payments-killed
    at: 370
    for: 50
    action: kill
    service: payments
    kind: down
    also: [payments/unavailable_dependency]
  - name: mild-catalog-errors
    at: 470
    for: 50
    action: set
    service: catalog
    settings: {errorRatio: 0.1}
    kind: errors
  - name: harmless-orders-deploy
    at: 565
    action: deploy
    service: orders
    version: 1.1.0
  - name: slow-insert-after-deploy
    at: 577
    for: 50
    action: slow-insert
    service: postgresql
    table: charges
    delay: 0.4
    kind: slow_dependency
  - name: mild-payments-network-delay
    at: 677
    for: 50
    action: delay
    service: payments
    delay: 0.04
    kind: queueing
  - name: sequence-orders-errors
    at: 777
    for: 50
    action: set
    service: orders
    settings: {errorRatio: 0.5}
    kind: errors
  - name: sequence-catalog-cpu
    at: 827
    for: 50
    action: set
    service: catalog
    settings: {blockMs: 180}
    kind: cpu
  - name: sequence-redis-down
    at: 877
    for: 50
    action: kill-store
    service: redis
    kind: unavailable_dependency
    also: [redis/down]
  - name: mild-storefront-cpu
    at: 977
    for: 50
    action: set
    service: storefront
    settings: {blockMs: 40}
    kind: cpu
  - name: pair-orders-connection-leak
    at: 1077
    for: 60
    action: set
    service: orders
    settings: {leakConnectionRatio: 1}
    kind: pool_exhaustion
  - name: pair-catalog-network-delay
    at: 1097
    for: 60
    action: delay
    service: catalog
    delay: 0.15
    kind: queueing

# Strong faults, one at a time.
duration: 1120
rate: 7
env: [OTEL_METRIC_EXPORT_INTERVAL=5000, OTEL_METRIC_EXPORT_TIMEOUT=5000, STORE_TIMEOUT_MS=1500]
settings:
  storefront: {timeoutMs: 3000}
  orders: {timeoutMs: 2000}
steps:
  - name: payments-killed
    at: 120
    for: 50
    action: kill
    service: payments
    kind: down
    also: [payments/unavailable_dependency]
  - name: catalog-slow-code
    at: 220
    for: 50
    action: set
    service: catalog
    settings: {sleepMs: 300}
    kind: slow_code
  - name: orders-table-lock
    at: 320
    for: 50
    action: lock
    service: postgresql
    table: orders
    kind: slow_dependency
    also: [postgresql/unavailable_dependency]
  - name: catalog-errors
    at: 420
    for: 50
    action: set
    service: catalog
    settings: {errorRatio: 0.5}
    kind: errors
  - name: redis-down
    at: 520
    for: 50
    action: kill-store
    service: redis
    kind: unavailable_dependency
    also: [redis/down]
  - name: orders-cpu
    at: 620
    for: 50
    action: set
    service: orders
    settings: {blockMs: 300}
    kind: cpu
  - name: catalog-connection-leak
    at: 720
    for: 50
    action: set
    service: catalog
    settings: {leakConnectionRatio: 0.5}
    kind: pool_exhaustion
  - name: orders-network-delay
    at: 820
    for: 50
    action: delay
    service: orders
    delay: 0.25
    kind: queueing
  - name: catalog-bad-version-errors
    at: 920
    for: 50
    action: deploy
    service: catalog
    version: 1.1.0
    settings: {errorRatio: 0.4}
    kind: bad_deploy
  - name: orders-one-slow-instance
    at: 1020
    for: 50
    action: set
    service: orders
    one: true
    settings: {sleepMs: 400}
    kind: bad_instance
    also: [orders/slow_code]

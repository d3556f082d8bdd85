# Single faults. The capacity of catalog is about 28 requests per second.
duration: 1120
rate: 7
env: [OTEL_METRIC_EXPORT_INTERVAL=10000, OTEL_METRIC_EXPORT_TIMEOUT=10000, STORE_TIMEOUT_MS=1500]
settings:
  storefront: {timeoutMs: 3000}
  orders: {timeoutMs: 2000}
  catalog: {serialMs: 70}
steps:
  - name: retry-storm
    at: 120
    for: 50
    action: retry-storm
    service: storefront
    callee: catalog
    delay: 3
    settings: {timeoutMs: 500, retries: 6}
    kind: retry_storm
    also: [catalog/retry_storm]
  - name: payments-timeouts-without-retries
    at: 220
    for: 50
    action: set
    service: payments
    settings: {sleepMs: 3000}
    kind: slow_code
  - name: overload
    at: 320
    for: 50
    action: traffic
    service: catalog
    factor: 5
    kind: overload
    also: [storefront/overload]
  - name: orders-early-return
    at: 420
    for: 50
    action: set
    service: orders
    settings: {returnRatio: 0.8}
    kind: changed_code_path
  - name: redis-paused
    at: 520
    for: 50
    action: pause-store
    service: redis
    kind: unavailable_dependency
    also: [redis/down, redis/slow_dependency]
  - name: products-slow-query
    at: 620
    for: 50
    action: slow-select
    service: postgresql
    table: products
    delay: 0.3
    kind: slow_dependency
  - name: catalog-one-replica-killed
    at: 720
    for: 50
    action: kill
    service: catalog
    one: true
    kind: bad_instance
    also: [catalog/down]
  - name: payments-bad-version-slow
    at: 820
    for: 50
    action: deploy
    service: payments
    version: 1.1.0
    settings: {sleepMs: 400}
    kind: bad_deploy
  - name: orders-paused
    at: 920
    for: 50
    action: pause
    service: orders
    kind: down
    also: [orders/unavailable_dependency]
  - name: catalog-memory-leak
    at: 1020
    for: 50
    action: set
    service: catalog
    settings: {leakObjects: 50000}
    kind: memory

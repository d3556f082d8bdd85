# Default SDK settings (metrics every 60 s) and timeouts of 15 to 20 s.
duration: 1217
rate: 6
steps:
  - name: catalog-cpu
    at: 180
    for: 70
    action: set
    service: catalog
    settings: {blockMs: 220}
    kind: cpu
  - name: orders-killed
    at: 310
    for: 50
    action: kill
    service: orders
    kind: down
    also: [orders/unavailable_dependency]
  - name: catalog-one-failing-instance
    at: 410
    for: 50
    action: set
    service: catalog
    one: true
    settings: {errorRatio: 0.7}
    kind: bad_instance
    also: [catalog/errors]
  - name: charges-table-lock
    at: 510
    for: 50
    action: lock
    service: postgresql
    table: charges
    kind: slow_dependency
    also: [postgresql/unavailable_dependency]
  - name: orders-bad-config
    at: 610
    for: 50
    action: deploy
    service: orders
    env: ["PAYMENTS_URL=http://127.0.0.1:8099"]
    kind: bad_config
    also: [orders/bad_deploy]
  - name: mild-products-slow-query
    at: 710
    for: 50
    action: slow-select
    service: postgresql
    table: products
    delay: 0.03
    kind: slow_dependency
  - name: harmless-catalog-deploy
    at: 805
    action: deploy
    service: catalog
    version: 1.1.0
  - name: payments-errors-after-deploy
    at: 817
    for: 50
    action: set
    service: payments
    settings: {errorRatio: 0.6}
    kind: errors
  - name: orders-connection-leak
    at: 917
    for: 50
    action: set
    service: orders
    settings: {leakConnectionRatio: 1}
    kind: pool_exhaustion
  - name: storefront-bad-version-slow
    at: 1017
    for: 50
    action: deploy
    service: storefront
    version: 1.1.0
    settings: {sleepMs: 150}
    kind: bad_deploy
  - name: payments-paused
    at: 1117
    for: 50
    action: pause
    service: payments
    kind: down
    also: [payments/unavailable_dependency]

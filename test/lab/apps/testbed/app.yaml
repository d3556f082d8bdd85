requires: [go]
packages: [nginx=1.31.1, nodejs=22.22.3, postgresql=18.6, redis-server=8.8.0]
install: |
  cp -r /srv/app/install/node shop
  npm --prefix shop ci --no-audit --no-fund
  go -C "$SOURCE/install/payments" build -o /srv/opt/bin/payments .
seed: |
  unprivileged initdb db --username=shop --auth=trust --no-sync >/dev/null
  echo 'host all all all trust' >>db/pg_hba.conf
  start db
  psql "$DATABASE_URL" --quiet --set ON_ERROR_STOP=1 --file /srv/app/seed/schema.sql

env:
  DATABASE_URL: postgres://shop@db:5432/postgres?sslmode=disable
  REDIS_URL: redis://cache:6379
  CATALOG_URL: http://lb:81
  ORDERS_URL: http://lb:82
  PAYMENTS_URL: http://lb:83
  STORE_TIMEOUT_MS: 1500
  VERSION: 1.0.0
  # The default detectors also query the metadata services of cloud providers.
  OTEL_NODE_RESOURCE_DETECTORS: env

processes:
  - {name: db, port: 5432, proxied: true, ready: pg_isready -h db -U shop -d postgres, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - {name: db-exporter, host: db, port: 9187, command: "DATA_SOURCE_NAME=$DATABASE_URL exec postgres_exporter --web.listen-address=$ADDRESS:$PORT"}
  - {name: cache, port: 6379, command: exec redis-server --bind $ADDRESS --protected-mode no --save ''}
  - {name: cache-exporter, host: cache, port: 9121, command: "exec redis_exporter -redis.addr $REDIS_URL -web.listen-address $ADDRESS:$PORT"}
  - &payments
    name: payments-1
    service: payments
    port: 8080
    command: OTEL_RESOURCE_ATTRIBUTES+=,service.instance.id=$HOST exec payments
  - {<<: *payments, name: payments-2}
  - &node
    name: catalog-1
    service: catalog
    port: 8080
    command: |
      cd /srv/opt/shop
      OTEL_RESOURCE_ATTRIBUTES+=,service.instance.id=$HOST
      exec node --require @opentelemetry/auto-instrumentations-node/register $OTEL_SERVICE_NAME.js
  - {<<: *node, name: catalog-2}
  - {<<: *node, name: orders-1, service: orders}
  - {<<: *node, name: orders-2, service: orders}
  - {<<: *node, name: storefront-1, service: storefront}
  - {<<: *node, name: storefront-2, service: storefront}
  - {name: lb, port: 80, command: exec nginx -e stderr -c /srv/app/nginx.conf}
  - {name: migration, manual: true, command: 'exec psql $DATABASE_URL -c BEGIN -c "LOCK orders" -c "SELECT pg_sleep(3600)"'}

rate: 7
events:
  - name: payments-killed
    entities: [payments]
    kinds: [down, unavailable_dependency]
    description: Both replicas of payments are killed.
    fix: Start payments.
    inject: crash payments-1; crash payments-2
    revert: start payments-1 payments-2
  - name: db-latency
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [slow_dependency]
    description: The network adds 300 ms to each round trip to db.
    fix: Repair the network path to db.
    inject: delay db 300
    revert: reset_network
  - name: orders-table-lock
    entities: *db
    kinds: [slow_dependency, unavailable_dependency]
    description: A migration holds an exclusive lock on the table orders.
    fix: Cancel the migration.
    inject: start migration
    revert: signal migration INT
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: cache-frozen
    entities: [cache, "cache:6379", redis@cache, "redis@cache:6379", redis]
    kinds: [unavailable_dependency, down, slow_dependency]
    description: Redis is suspended.
    fix: Resume or restart Redis.
    inject: freeze cache
    revert: thaw cache
  - name: catalog-connection-leak
    entities: [catalog]
    kinds: [pool_exhaustion]
    description: Half of the queries of catalog keep their connection.
    fix: Release the connections.
    inject: echo '{"leakConnectionRatio":0.5}' | tee catalog-1.json >catalog-2.json
    revert: rm catalog-?.json
  - name: orders-slow-replica
    entities: [orders, orders-2]
    kinds: [bad_instance, slow_code]
    description: Each request to orders-2 takes 400 ms longer.
    fix: Replace orders-2.
    inject: echo '{"sleepMs":400}' >orders-2.json
    revert: rm orders-2.json
  - name: catalog-bad-version
    entities: [catalog]
    kinds: [bad_deploy]
    description: Version 1.1.0 of catalog fails 40 % of its requests.
    fix: Roll catalog back.
    # The instrumentation handles SIGTERM without ending the process.
    inject: for n in 1 2; do crash catalog-$n; deploy catalog-$n VERSION=1.1.0 SETTINGS='{"errorRatio":0.4}'; done
    revert: for n in 1 2; do crash catalog-$n; deploy catalog-$n; done

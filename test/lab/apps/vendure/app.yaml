sealed: true
requires: [go]
packages: [mailpit=1.30.1, mysql-client=9.6.0, mysql-server=9.6.0, nodejs=26.2.0, traefik=3.7.1, valkey-server=9.1.0]
install: |
  cp /srv/app/install/package*.json .
  npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel error
  GOBIN=/srv/opt/bin "$SOURCE/../../../../tools/static-go" install github.com/prometheus/mysqld_exporter@v0.18.0
seed: |
  unprivileged mysqld --no-defaults --initialize-insecure --datadir /srv/data/db --log-error=/srv/log/seed.log
  start db queue cache
  mysql </srv/app/seed/db.sql
  node /srv/app/seed/seed.js
  # Without statistics, the relevance of a full-text search is infinite.
  mysql vendure -e 'ANALYZE TABLE search_index_item' >/dev/null

env:
  MYSQL_UNIX_PORT: /tmp/mysql.sock
  NODE_ENV: production
  NODE_PATH: /srv/opt/node_modules
  NODE_COMPILE_CACHE: /srv/data/compile-cache
  OTEL_NODE_RESOURCE_DETECTORS: env,process
  # This disables Vendure's usage reports, not OpenTelemetry.
  VENDURE_DISABLE_TELEMETRY: "true"

processes:
  - name: db
    port: 3306
    proxied: true
    ready: mysql -e 'SELECT 1'
    command: |
      printf '[client]\nuser=root\n' >.my.cnf
      exec mysqld --no-defaults --datadir /srv/data/db --bind-address $ADDRESS --mysqlx=off --skip-name-resolve \
        --skip-log-bin --innodb-flush-log-at-trx-commit=0
  - name: db-exporter
    host: db
    port: 9104
    command: exec mysqld_exporter --mysqld.address db:3306 --mysqld.username exporter --config.my-cnf /dev/null --web.listen-address $ADDRESS:$PORT
  - &valkey {name: cache, port: 6379, proxied: true, command: exec valkey-server --bind $ADDRESS --protected-mode no --save ''}
  - {<<: *valkey, name: queue, proxied: false}
  - &exporter {name: cache-exporter, host: cache, port: 9121, command: "exec redis_exporter -redis.addr $HOST:6379 -web.listen-address $ADDRESS:$PORT"}
  - {<<: *exporter, name: queue-exporter, host: queue}
  - name: smtp
    port: 25
    command: exec mailpit --smtp $ADDRESS:$PORT --listen $ADDRESS:8025 --database mail.db --smtp-disable-rdns --disable-version-check
  - {name: payments, port: 8080, proxied: true, command: exec node /srv/app/payments.js}
  - &server
    name: api-1
    service: vendure-server
    port: 3000
    env: {VERSION: 2.3.0}
    command: exec node --require /srv/app/shop/telemetry.js /srv/app/shop/server.js
  - {<<: *server, name: api-2}
  - {<<: *server, name: worker, service: vendure-worker, command: exec node --require /srv/app/shop/telemetry.js /srv/app/shop/worker.js}
  - name: traefik
    host: shop
    port: 80
    ready: curl --fail http://shop/health
    command: |
      cp /srv/app/routes.yaml .
      exec traefik --global.checkNewVersion=false --providers.file.filename=routes.yaml --log.level=INFO --log.noColor \
        --entryPoints.http.address=$ADDRESS:$PORT --entryPoints.http.transport.lifeCycle.graceTimeOut=1s \
        --tracing.otlp.http.endpoint=http://collector:4318/v1/traces --tracing.sampleRate=0.5 \
        --metrics.otlp.http.endpoint=http://collector:4318/v1/metrics --metrics.otlp.pushInterval=60s
  - name: stock-import
    manual: true
    command: |
      mkfifo /tmp/stock-import-$$
      exec 3<>/tmp/stock-import-$$
      echo 'BEGIN; UPDATE stock_level SET stockOnHand = stockOnHand + 1;' >&3
      exec mysql vendure <&3

rate: 1.2
events:
  - name: payments-slow
    entities: &payments [payments, "payments:8080"]
    kinds: [slow_dependency]
    description: The payment provider takes 7 seconds to respond.
    fix: Repair the provider, or switch to another provider.
    inject: delay payments 7000
    revert: reset_network
  - name: db-down
    entities: &db [db, "db:3306", mysql@db, "mysql@db:3306", mysql]
    kinds: [down, unavailable_dependency]
    description: MySQL is killed.
    fix: Start MySQL.
    inject: crash db
    revert: start db
  - name: release-price-bug
    entities: [vendure-server, api-1, api-2, "api-1:3000", "api-2:3000"]
    kinds: [bad_deploy, errors]
    description: Version 2.4.0 adds volume discounts, and throws a TypeError when it calculates the price of an order line.
    fix: Roll the servers back.
    inject: deploy api-1 VERSION=2.4.0; deploy api-2 VERSION=2.4.0
    revert: deploy api-1; deploy api-2
  - name: ok-traffic-doubles
    description: A newsletter doubles the traffic.
    inject: start extra-load
    revert: stop extra-load
  - name: worker-frozen
    entities: [vendure-worker, worker]
    kinds: [down, consumer_lag]
    description: The worker is suspended, so it sends no order confirmations and does not update the search index.
    fix: Restart the worker.
    inject: freeze worker
    revert: thaw worker
  - name: stock-row-locks
    entities: *db
    kinds: [slow_dependency, unavailable_dependency]
    description: An import of stock levels keeps its transaction open, so checkouts wait for row locks.
    fix: End the transaction.
    inject: start stock-import
    revert: stop stock-import
  - name: replica-payment-key
    entities: [vendure-server, api-2, "api-2:3000"]
    kinds: [bad_config, bad_deploy, bad_instance, access_denied]
    description: api-2 restarts with a revoked API key of the payment provider, so half of the payments fail.
    fix: Restore the key on api-2.
    inject: deploy api-2 PAYMENTS_KEY=revoked
    hold: 100s
    revert: deploy api-2
  - name: cache-latency-gradual
    entities: [cache, "cache:6379", redis@cache, "redis@cache:6379"]
    kinds: [slow_dependency]
    description: The network delay to the cache of the sessions grows from 10 to 500 ms.
    fix: Repair the network path to cache.
    inject: for ms in 10 30 70 150 300; do delay cache $ms; sleep 20; done; delay cache 500
    hold: 30s
    revert: reset_network
  - name: queue-full
    entities: [queue, "queue:6379", redis@queue, "redis@queue:6379"]
    kinds: [memory, bad_config, errors, unavailable_dependency]
    description: The Valkey server of the job queue exceeds maxmemory, and rejects new jobs.
    fix: Raise maxmemory, or remove finished jobs.
    inject: valkey-cli -h queue config set maxmemory 512kb >/dev/null
    revert: valkey-cli -h queue config set maxmemory 0 >/dev/null
  - name: ok-worker-release
    description: The worker restarts with version 2.3.1.
    inject: deploy worker VERSION=2.3.1
    revert: "true"
  - name: release-connection-leak
    entities: [vendure-server, api-1, "api-1:3000"]
    kinds: [bad_deploy, pool_exhaustion, bad_instance]
    description: The canary version 2.5.0 on api-1 never releases the connection of a query runner. Its requests hang once the pool is empty.
    fix: Roll api-1 back.
    source: https://github.com/vendurehq/vendure/issues/1475
    inject: deploy api-1 VERSION=2.5.0
    hold: 100s
    revert: crash api-1; deploy api-1
  - name: db-read-only
    entities: *db
    kinds: [bad_config, errors, unavailable_dependency]
    description: MySQL remains read-only after an aborted failover, so all writes fail.
    fix: Turn read_only off.
    inject: mysql -e 'SET GLOBAL read_only = ON'
    revert: mysql -e 'SET GLOBAL read_only = OFF'
  - name: smtp-down
    entities: [smtp, "smtp:25"]
    kinds: [down, unavailable_dependency]
    description: The mail server stops, so the worker cannot send order confirmations.
    fix: Start the mail server.
    inject: stop smtp
    revert: start smtp
  - name: admin-allowlist-and-payments-down
    entities: [traefik, shop, "shop:80"]
    second_entities: *payments
    kinds: [bad_config, access_denied, down, unavailable_dependency]
    description: Traefik's allowlist for the Admin API lacks the office network. Independently, the payment provider refuses connections.
    fix: Restore the allowlist, and repair the provider.
    inject: sed -i 's|10.0.0.0/16|10.1.0.0/16|' routes.yaml; crash payments
    revert: sed -i 's|10.1.0.0/16|10.0.0.0/16|' routes.yaml; start payments

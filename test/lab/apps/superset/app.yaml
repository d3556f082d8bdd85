sealed: true
packages: [nginx=1.31.1, postgresql=18.6, python=3.12.15, redis-server=8.8.0, uv=0.12.21]
install: |
  uv pip install --quiet --python bin/python --no-deps -r /srv/app/install/requirements.txt
seed: |
  for name in metadata warehouse; do
    unprivileged initdb $name --username=postgres --auth=trust --no-sync >/dev/null
    printf '%s\n' 'host all postgres all trust' 'host all all all scram-sha-256' >$name/pg_hba.conf
  done
  start metadata warehouse cache broker
  psql -qh metadata -c "CREATE USER superset PASSWORD 'superset'" -c 'CREATE DATABASE superset OWNER superset'
  psql -qh warehouse -f /srv/app/seed/warehouse.sql
  python /srv/app/seed/seed.py 2>/srv/log/seed.log
  psql -qh metadata -d superset -c ANALYZE

env:
  PGUSER: postgres
  PYTHONPATH: /srv/app
  OTEL_SEMCONV_STABILITY_OPT_IN: http,database

processes:
  - &postgres
    name: metadata
    port: 5432
    proxied: true
    ready: pg_isready -h $HOST
    command: exec postgres -D $HOST -h $ADDRESS -k '' --fsync=off
  - {<<: *postgres, name: warehouse}
  - &postgres-exporter
    name: metadata-exporter
    host: metadata
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@$HOST:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - {<<: *postgres-exporter, name: warehouse-exporter, host: warehouse}
  - &redis {name: cache, port: 6379, proxied: true, command: exec redis-server --bind $ADDRESS --protected-mode no --save ''}
  - {<<: *redis, name: broker, proxied: false}
  - &redis-exporter {name: cache-exporter, host: cache, port: 9121, command: "exec redis_exporter -redis.addr $HOST:6379 -web.listen-address $ADDRESS:$PORT"}
  - {<<: *redis-exporter, name: broker-exporter, host: broker}
  - name: worker
    service: superset-worker
    env: {VERSION: 6.1.0}
    ready: test -f worker.ready
    command: |
      rm -f worker.ready
      exec opentelemetry-instrument celery --app superset.tasks.celery_app:app worker --loglevel info --concurrency 2 \
        --without-gossip --without-mingle --without-heartbeat
  - &web
    name: web-1
    service: superset-web
    port: 8088
    env: {VERSION: 6.1.0}
    ready: curl --fail http://$HOST:$PORT/health
    command: |
      exec opentelemetry-instrument gunicorn 'superset.app:create_app()' --bind $ADDRESS:$PORT --threads 8 --keep-alive 75 \
        --graceful-timeout 5 --timeout 120 --preload --no-control-socket
  - {<<: *web, name: web-2}
  - {name: nginx, host: bi, port: 80, command: cp /srv/app/nginx.conf .; exec nginx -e stderr -c /srv/data/nginx.conf}
  - name: etl
    manual: true
    command: |
      mkfifo /tmp/etl-$$
      exec psql -h warehouse -d sales -c BEGIN -c 'TRUNCATE orders' -f /tmp/etl-$$

rate: 1.2
events:
  - name: warehouse-etl-lock
    entities: &warehouse [warehouse, "warehouse:5432", postgresql@warehouse, "postgresql@warehouse:5432"]
    kinds: [slow_dependency, unavailable_dependency]
    description: An ETL job truncates the table orders in a transaction that stays open, so all queries of the table wait.
    fix: Cancel the transaction.
    inject: start etl
    revert: stop etl
  - name: worker-killed
    entities: &worker [superset-worker, worker]
    kinds: [down, consumer_lag]
    description: The Celery worker is killed, so the queries of SQL Lab remain pending.
    fix: Start the worker.
    source: https://github.com/apache/superset/issues/4612
    inject: crash worker
    revert: rm worker.ready; start worker
  - name: replica-secret-key
    entities: [superset-web, web-1, "web-1:8088"]
    kinds: [bad_config, bad_deploy, bad_instance]
    description: web-1 restarts with another SECRET_KEY, and cannot decrypt the password of the warehouse.
    fix: Restore the key on web-1.
    source: https://github.com/apache/superset/issues/8538
    inject: deploy web-1 SUPERSET_SECRET_KEY=regenerated
    revert: deploy web-1
  - name: metadata-latency-gradual
    entities: &metadata [metadata, "metadata:5432", postgresql@metadata, "postgresql@metadata:5432"]
    kinds: [slow_dependency]
    description: The network delay to the metadata database grows from 5 to 100 ms for each round trip.
    fix: Repair the network path to metadata.
    inject: for ms in 5 10 20 40 70; do delay metadata $ms; sleep 20; done; delay metadata 100
    hold: 30s
    revert: reset_network
  - name: ok-warehouse-load
    description: An ETL job appends rows to the table orders, and vacuums it.
    inject: psql -qh warehouse -d sales -c 'INSERT INTO orders SELECT * FROM orders LIMIT 500' -c 'VACUUM ANALYZE orders'
    revert: "true"
  - name: broker-down
    entities: [broker, "broker:6379", redis@broker, "redis@broker:6379"]
    kinds: [down, unavailable_dependency]
    description: The Redis server of the task queue is killed, so SQL Lab cannot start queries.
    fix: Start the broker.
    inject: crash broker
    revert: start broker
  - name: warehouse-password-expired
    entities: *warehouse
    kinds: [access_denied, bad_config, unavailable_dependency]
    description: The password of Superset's user in the warehouse expires.
    fix: Extend the validity of the password, or set a new password.
    inject: psql -qh warehouse -c "ALTER USER reports VALID UNTIL 'yesterday'"
    revert: psql -qh warehouse -c "ALTER USER reports VALID UNTIL 'infinity'"
  - name: worker-without-results-backend
    entities: *worker
    kinds: [bad_deploy, bad_config, failed_job]
    description: The configuration of the worker's version 6.1.0-2 lacks the results backend, so all queries of SQL Lab fail.
    fix: Roll the worker back.
    source: https://github.com/apache/superset/issues/8359
    inject: rm worker.ready; deploy worker VERSION=6.1.0-2 RESULTS_HOST=
    revert: rm worker.ready; deploy worker
  - name: cache-slow
    entities: &cache [cache, "cache:6379", redis@cache, "redis@cache:6379"]
    kinds: [slow_dependency]
    description: The Redis server of the chart data and the query results takes 800 ms to respond.
    fix: Repair the network path to cache.
    inject: delay cache 800
    revert: reset_network
  - name: replica-throttled
    entities: [superset-web, web-2, "web-2:8088"]
    kinds: [bad_instance, cpu, slow_code]
    description: web-2 may run for only 20 ms in each 400 ms, as under a CPU limit that is too low.
    fix: Raise the CPU limit of web-2, or replace it.
    inject: |
      pids=$(pgrep --ns "$(cat /srv/run/web-2.pid)" --nslist uts)
      while [ $SECONDS -lt 80 ]; do kill -STOP $pids; sleep 0.38; kill -CONT $pids; sleep 0.02; done
    hold: 1s
    revert: thaw web-2
  - name: ok-proxy-reload
    description: nginx reloads its configuration with a longer timeout.
    inject: sed -i 's/15s/30s/' nginx.conf; signal nginx HUP
    revert: cp /srv/app/nginx.conf .; signal nginx HUP
  - name: warehouse-column-renamed
    entities: *warehouse
    kinds: [errors, bad_config, bad_deploy]
    description: A migration in the warehouse renames a column that the charts and queries use.
    fix: Restore the name of the column, or update the dataset.
    inject: psql -qh warehouse -d sales -c 'ALTER TABLE orders RENAME amount TO net_amount'
    revert: psql -qh warehouse -d sales -c 'ALTER TABLE orders RENAME net_amount TO amount'
  - name: metadata-down
    entities: *metadata
    kinds: [down, unavailable_dependency]
    description: The metadata database shuts down.
    fix: Start the database.
    inject: signal metadata INT; stop metadata
    revert: start metadata
  - name: proxy-rate-limit-and-cache-full
    entities: [nginx, bi, "bi:80"]
    second_entities: *cache
    kinds: [rate_limited, bad_config, memory, errors, unavailable_dependency]
    description: nginx limits requests for dashboards to 2 per minute. Independently, the cache exceeds maxmemory and cannot store query results.
    fix: Restore the rate limit, and raise maxmemory or set an eviction policy.
    inject: |
      sed -i 's|rate=100r/s|rate=2r/m|; s/burst=100/burst=1/' nginx.conf
      signal nginx HUP
      redis-cli -h cache config set maxmemory 512kb >/dev/null
    revert: |
      cp /srv/app/nginx.conf .
      signal nginx HUP
      redis-cli -h cache config set maxmemory 0 >/dev/null

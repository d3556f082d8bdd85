packages: [mailpit=1.30.1, postgresql=18.6, python=3.13.16, redis-server=8.8.0, uv=0.12.21]
install: |
  uv pip install --quiet --python bin/python --compile-bytecode --no-deps -r /srv/app/install/requirements.txt
seed: |
  unprivileged initdb db --username=postgres --auth=trust --no-sync >/dev/null
  printf '%s\n' 'host all postgres all trust' 'host all all all scram-sha-256' >db/pg_hba.conf
  start db cache broker
  psql -q -d postgres -c "CREATE USER pretix PASSWORD 'pretix'" -c 'CREATE DATABASE pretix OWNER pretix'
  python /srv/app/seed/seed.py

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: pretix
  PRETIX_CONFIG_FILE: /srv/app/pretix.cfg
  PYTHONPATH: /srv/app
  DJANGO_SETTINGS_MODULE: site_settings

processes:
  - {name: db, port: 5432, proxied: true, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - &redis {name: cache, port: 6379, command: exec redis-server --bind $ADDRESS --protected-mode no --save ''}
  - {<<: *redis, name: broker}
  - &exporter {name: cache-exporter, host: cache, port: 9121, command: "exec redis_exporter -redis.addr $HOST:6379 -web.listen-address $ADDRESS:$PORT"}
  - {<<: *exporter, name: broker-exporter, host: broker}
  - name: smtp
    port: 25
    env: {MP_SMTP_AUTH: "pretix:pretix"}
    command: exec mailpit --smtp $ADDRESS:$PORT --listen $ADDRESS:8025 --database mail.db --max 0 --smtp-auth-allow-insecure --smtp-disable-rdns --disable-version-check
  - {name: crm, port: 8080, command: "exec gunicorn crm --bind $ADDRESS:$PORT --no-control-socket"}
  - name: worker
    service: pretix-worker
    env: {VERSION: 2026.8.0}
    ready: grep -q ' ready\.$' /srv/log/worker.log
    command: exec opentelemetry-instrument celery --app pretix.celery_app worker --loglevel info --concurrency 1 --without-gossip --without-mingle --without-heartbeat
  - &web
    name: web-1
    service: pretix-web
    port: 8345
    env: {VERSION: 2026.8.0}
    ready: "curl --fail -H 'Host: localhost' http://$HOST:$PORT/healthcheck/"
    command: exec opentelemetry-instrument gunicorn pretix.wsgi --bind $ADDRESS:$PORT --threads 3 --keep-alive 0 --preload --no-control-socket
  - {<<: *web, name: web-2}
  - name: envoy
    host: tickets
    port: 80
    command: |
      cp /srv/app/routes.yaml .
      sed "s/\$ADDRESS/$ADDRESS/" /srv/app/envoy.yaml >envoy.yaml
      exec envoy --config-path envoy.yaml --concurrency 1 --disable-hot-restart
  # 65537 is the key of the advisory lock of the first event.
  - {name: import, manual: true, command: 'exec psql -c BEGIN -c "SELECT pg_advisory_xact_lock(65537)" -c "SELECT pg_sleep(3600)"'}

rate: 1.5
events:
  - name: event-lock
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [slow_dependency, unavailable_dependency]
    description: A stuck transaction holds the advisory lock of the event, so reservations and orders time out.
    fix: End the transaction.
    inject: start import
    hold: 120s
    revert: signal import INT
  - name: api-route-missing
    entities: [envoy, tickets, "tickets:80"]
    kinds: [bad_config]
    description: After a route update, Envoy has no route for the API, and responds with status 404 and the flag NR.
    fix: Restore the route.
    # Envoy reloads the file only when it is replaced by a rename.
    inject: sed -i 's|/api/|/api/v2/|' routes.yaml
    revert: sed -i 's|/api/v2/|/api/|' routes.yaml
  - name: smtp-password-background
    entities: [smtp, "smtp:25"]
    kinds: [access_denied, bad_config]
    description: The password changes on the mail server, so the worker cannot send email.
    fix: Update the SMTP password in pretix, or restore it on the server.
    source: https://github.com/pretix/pretix/issues/4478
    inject: deploy smtp MP_SMTP_AUTH=pretix:rotated
    hold: 120s
    revert: deploy smtp
  - &cache-full
    name: cache-full
    entities: [cache, "cache:6379", redis@cache, "redis@cache:6379"]
    kinds: [memory, bad_config, errors, unavailable_dependency]
    description: The Redis server of the cache and the sessions exceeds maxmemory without an eviction policy, and rejects writes.
    fix: Raise maxmemory, or set an eviction policy.
    inject: redis-cli -h cache config set maxmemory 512kb >/dev/null
    revert: redis-cli -h cache config set maxmemory 0 >/dev/null
  - {<<: *cache-full, name: cache-full-returns}
  - name: ok-route-update
    description: A route update raises Envoy's timeouts from 15 to 30 seconds.
    inject: sed -i 's/15s/30s/' routes.yaml
    revert: sed -i 's/30s/15s/' routes.yaml
  - name: webhook-hangs
    entities: [crm, "crm:8080"]
    kinds: [slow_dependency, unavailable_dependency]
    description: The receiver of a webhook stops responding. Its tasks occupy the worker, so reservations and email wait.
    fix: Repair the receiver or disable the webhook, and give webhooks their own worker.
    source: https://github.com/pretix/pretix/issues/1802
    inject: freeze crm
    hold: 120s
    revert: thaw crm
  - name: replica-site-url
    entities: [pretix-web, web-2, "web-2:8345"]
    kinds: [bad_config, bad_instance, bad_deploy]
    description: web-2 restarts with the URL of another installation, and responds to all requests with status 400, "Unknown host".
    fix: Correct the setting url on web-2.
    inject: deploy web-2 PRETIX_PRETIX_URL=http://staging
    revert: deploy web-2
  - name: db-latency-gradual
    entities: *db
    kinds: [slow_dependency]
    description: The network delay to db grows from 5 to 120 ms for each round trip.
    fix: Repair the network path to db.
    inject: for ms in 5 10 20 35 55 80; do delay db $ms; sleep 25; done; delay db 120
    hold: 30s
    revert: reset_network
  - name: checkout-queue-unconsumed
    entities: [pretix-worker, worker]
    kinds: [consumer_lag, bad_config, queueing]
    description: The worker stops consuming the queue checkout, so reservations never finish. It still consumes the other queues.
    fix: Add the queue to the worker, or restart the worker.
    source: https://github.com/pretix/pretix/issues/4227
    inject: env -u DJANGO_SETTINGS_MODULE celery --config celery_control control --destination celery@worker --timeout 60 cancel_consumer checkout
    hold: 120s
    revert: env -u DJANGO_SETTINGS_MODULE celery --config celery_control control --destination celery@worker --timeout 60 add_consumer checkout
  - name: ok-db-backup
    description: A backup dumps the database.
    inject: pg_dump --file backup.sql
    revert: rm backup.sql
  - name: replica-frozen
    entities: [pretix-web, web-1, "web-1:8345"]
    kinds: [bad_instance, down]
    description: web-1 is suspended. Envoy has no health checks, so half of the requests time out with the flag UT.
    fix: Restart web-1, and add health checks.
    inject: freeze web-1
    revert: thaw web-1
  - name: ticket-permissions-and-route-timeout
    entities: [pretix-web]
    second_entities: [envoy, tickets, "tickets:80"]
    kinds: [access_denied, bad_config, errors]
    description: pretix cannot read the rendered tickets in its data directory. Independently, the timeout of Envoy's shop route is 15 ms instead of 15 s.
    fix: Restore the permissions of the directory, and the timeout.
    inject: chmod 0 pretix/media/tickets; sed -i '/shop/s/15s/0.015s/' routes.yaml
    revert: chmod 755 pretix/media/tickets; sed -i 's/0.015s/15s/' routes.yaml
  - name: db-read-only
    entities: *db
    kinds: [bad_config, errors, unavailable_dependency]
    description: The database becomes read-only, as managed databases do when their storage is full.
    fix: Turn default_transaction_read_only off.
    inject: psql -qc 'ALTER SYSTEM SET default_transaction_read_only = on'; signal db HUP
    revert: psql -qc 'ALTER SYSTEM RESET default_transaction_read_only'; signal db HUP

sealed: true
packages: [caddy=2.11.2, openssl=3.6.5, postgresql=18.6, python=3.15.1, temporalio-cli=1.7.0, uv=0.12.21]
install: |
  uv pip install --quiet --python bin/python --no-deps -r /srv/app/install/requirements.txt
seed: |
  . /srv/app/seed/certificates.sh
  unprivileged initdb db --username=postgres --auth=trust --no-sync >/dev/null
  printf '%s\n' 'host all postgres all trust' 'host all shop all scram-sha-256' >db/pg_hba.conf
  start db temporal
  psql -qd postgres -f /srv/app/seed/db.sql
  temporal operator search-attribute create --name Customer --type Keyword >/dev/null

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: shop
  TEMPORAL_ADDRESS: temporal:7233
  PYTHONPATH: /srv/app/shop

processes:
  - {name: db, port: 5432, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - name: temporal
    port: 7233
    ready: temporal operator namespace describe --namespace default
    env:
      NAMESPACE_RPS: "2400"
      OTEL_TRACES_EXPORTER: otlp
      OTEL_EXPORTER_OTLP_ENDPOINT: http://collector:4317
      OTEL_EXPORTER_OTLP_PROTOCOL: grpc
      OTEL_TRACES_SAMPLER: parentbased_traceidratio
      OTEL_TRACES_SAMPLER_ARG: "0.2"
    # The services of Temporal listen on --ip, but call each other on 127.0.0.1.
    command: |
      exec temporal server start-dev --headless --ip 0.0.0.0 --metrics-port 9090 --log-format json \
        --db-filename temporal.db --sqlite-pragma journal_mode=wal --sqlite-pragma synchronous=off \
        --dynamic-config-value frontend.namespaceRPS=$NAMESPACE_RPS \
        --dynamic-config-value matching.numTaskqueueReadPartitions=1 --dynamic-config-value matching.numTaskqueueWritePartitions=1
  - {name: bank, port: 443, proxied: true, command: exec caddy run --adapter caddyfile --config /srv/app/bank.caddyfile}
  - name: sidecar
    host: billing
    port: 15001
    env: {CERTIFICATE: sidecar.crt}
    command: exec caddy run --adapter caddyfile --config /srv/app/sidecar.caddyfile
  - name: billing
    env: {VERSION: 1.0.0, TASK_QUEUE: billing}
    ready: test -f billing.ready
    command: rm -f billing.ready; exec opentelemetry-instrument python -m billing
  - &orders
    name: orders-1
    service: orders
    env: {VERSION: 1.0.0, TASK_QUEUE: orders}
    ready: test -f $HOST.ready
    command: rm -f $HOST.ready; exec opentelemetry-instrument python -m orders
  - {<<: *orders, name: orders-2}
  - name: api
    port: 8000
    env: {VERSION: 1.0.0}
    command: exec opentelemetry-instrument uvicorn api:app --host $ADDRESS --port $PORT --no-access-log --log-config /srv/app/logging.json --timeout-graceful-shutdown 2

rate: 1.5
events:
  - name: search-attribute-removed
    entities: &temporal [temporal, "temporal:7233", temporal.frontend, temporal.history, temporal.matching, temporal.worker]
    kinds: [bad_config, errors]
    description: The search attribute Customer is removed from the namespace, so Temporal refuses to start checkouts.
    fix: Register the search attribute.
    source: https://github.com/dust-tt/dust/pull/19603
    inject: temporal operator search-attribute remove --name Customer --yes
    revert: temporal operator search-attribute create --name Customer --type Keyword
  - name: worker-wrong-queue-background
    entities: &billing [billing]
    kinds: [bad_config, bad_deploy, consumer_lag]
    description: The billing worker restarts with a wrong task queue. The worker is healthy, but no invoice is charged.
    fix: Restore the name of the task queue.
    source: https://github.com/temporalio/temporal/issues/3144
    inject: deploy billing TASK_QUEUE=billing-staging
    revert: deploy billing
  - name: prepared-statements-stale
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [errors, bad_config]
    description: A migration adds a column to products, so PostgreSQL rejects the prepared statements of the API's connections.
    fix: Revert the migration, or reconnect the API.
    source: https://github.com/psycopg/psycopg/issues/511
    inject: psql -qc 'ALTER TABLE products ADD weight integer'
    revert: psql -qc 'ALTER TABLE products DROP weight'
  - name: ok-worker-release
    description: A rolling update gives both order workers a release that changes no behavior.
    inject: deploy orders-1 VERSION=1.0.1; deploy orders-2 VERSION=1.0.1
    revert: "true"
  - name: sidecar-unknown-authority
    entities: [sidecar, "billing:15001"]
    kinds: [tls_failure, bad_config, access_denied]
    description: The sidecar of billing gets a client certificate from a new authority, which the bank does not trust yet.
    fix: Restore the certificate, or make the bank trust the new authority.
    source: https://github.com/envoyproxy/gateway/pull/8534
    inject: deploy sidecar CERTIFICATE=rotated.crt
    revert: deploy sidecar
  - name: workflow-nondeterministic
    entities: &orders-names [orders]
    kinds: [bad_deploy, changed_code_path, errors]
    description: A release adds a step to the wallet workflow without a patch marker, so the running wallets fail to replay.
    fix: Roll back orders.
    source: https://github.com/temporalio/sdk-python/issues/135
    inject: deploy orders-1 VERSION=1.1.0; deploy orders-2 VERSION=1.1.0
    revert: deploy orders-1 VERSION=1.0.1; deploy orders-2 VERSION=1.0.1
  - name: bank-latency-gradual
    entities: [bank, "bank:443"]
    kinds: [slow_dependency]
    description: The network delay to the bank grows from 0.3 to 6 seconds, which exceeds the timeout of the activity.
    fix: Repair the network path to the bank.
    source: https://github.com/dust-tt/dust/pull/10230
    inject: for ms in 300 1000 2500 4000; do delay bank $ms; sleep 12; done; delay bank 6000
    revert: reset_network
  - name: namespace-rate-limit
    entities: *temporal
    kinds: [rate_limited, bad_config]
    description: Temporal restarts with a limit of 2 requests per second for the namespace.
    fix: Raise frontend.namespaceRPS.
    source: https://github.com/airbytehq/airbyte/issues/30691
    inject: deploy temporal NAMESPACE_RPS=2
    revert: deploy temporal
  - name: payload-too-large
    entities: [api, "api:8000"]
    kinds: [bad_deploy, errors]
    description: A release of the API puts a document of 3 MB into the input of the invoice workflow, which exceeds Temporal's limit.
    fix: Roll back api.
    source: https://github.com/PeerDB-io/peerdb/issues/2041
    inject: deploy api VERSION=1.1.0
    revert: deploy api
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: replica-lacks-activity
    entities: [orders, orders-2]
    kinds: [bad_deploy, bad_instance, errors]
    description: orders-2 gets a release that renames an activity, and fails the tasks that have the old name.
    fix: Roll back orders-2.
    source: https://github.com/temporalio/sdk-java/issues/2647
    inject: deploy orders-2 VERSION=1.2.0
    revert: deploy orders-2 VERSION=1.0.1
  - name: activity-blocks-event-loop
    entities: *billing
    kinds: [bad_deploy, slow_code, queueing, consumer_lag]
    description: A release of billing makes a blocking call of 4 seconds in an asynchronous activity, so all activities wait.
    fix: Roll back billing.
    source: https://github.com/atlanhq/application-sdk/issues/720
    inject: deploy billing VERSION=1.1.0
    revert: deploy billing
  - name: db-password-and-worker-frozen
    entities: *db
    second_entities: *billing
    kinds: [access_denied, bad_config, unavailable_dependency, down, consumer_lag]
    description: The password of the database is rotated, and its connections are closed. Independently, the billing worker stops polling.
    fix: Restore the password, and restart billing.
    source: https://github.com/psycopg/psycopg/issues/743
    inject: |
      psql -qc "ALTER USER shop PASSWORD 'rotated'" -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'" >/dev/null
      freeze billing
    revert: psql -qc "ALTER USER shop PASSWORD 'shop'"; thaw billing
  - name: temporal-killed
    entities: *temporal
    kinds: [down, unavailable_dependency]
    description: The Temporal server is killed.
    fix: Start Temporal.
    source: https://github.com/tryretool/retool-helm/issues/96
    inject: crash temporal
    revert: start temporal

sealed: true
packages: [caddy=2.11.2, nodejs=26.10.0, postgresql=18.6]
install: |
  cp /srv/app/install/package*.json .
  npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel error
  ln -s ../node_modules/@restatedev/restate-server-linux-x64/bin/restate-server bin/restate-server
  ln -s ../node_modules/@cerbos/cerbos-linux-x64/cerbos-linux-x64 bin/cerbos
seed: |
  unprivileged initdb db --username=postgres --auth=trust --no-sync >/dev/null
  echo 'host all all all trust' >>db/pg_hba.conf
  start db expenses-1 expenses-2 ledger sidecar restate
  psql -qf /srv/app/seed/db.sql
  for port in 15001 15002; do
    curl -sS --fail-with-body --retry 20 --retry-all-errors --retry-delay 1 --json "{\"uri\": \"http://restate:$port\"}" -o deployment-$port.json http://restate:9070/deployments
  done

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: postgres
  NODE_PATH: /srv/opt/node_modules
  NODE_COMPILE_CACHE: /srv/data/compile-cache
  RESTATE_LOGGING: WARN
  OTEL_NODE_RESOURCE_DETECTORS: env,process

processes:
  - {name: db, port: 5432, proxied: true, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - name: cerbos
    port: 3593
    env: {MAX_RESOURCES: "50", OTEL_TRACES_SAMPLER: parentbased_always_on, OTEL_METRICS_EXPORTER: otlp, OTEL_EXPORTER_OTLP_INSECURE: "true"}
    command: exec cerbos server --config /srv/app/cerbos.yaml
  - &expenses
    name: expenses-1
    service: expenses
    port: 9080
    env: {VERSION: 1.0.0}
    command: exec node --require @opentelemetry/auto-instrumentations-node/register /srv/app/services/expenses.js
  - {<<: *expenses, name: expenses-2}
  - name: ledger
    port: 9080
    env: {VERSION: 1.0.0}
    command: exec node --max-old-space-size=192 --require @opentelemetry/auto-instrumentations-node/register /srv/app/services/ledger.js
  - {name: sidecar, host: restate, port: 15001, env: {HTTP_VERSIONS: h2c}, command: exec caddy run --config /srv/app/Caddyfile}
  - name: restate
    port: 8080
    ready: curl -fs http://restate:9070/health
    command: RESTATE_BIND_IP=$ADDRESS exec restate-server --no-logo --config-file /srv/app/restate.toml

rate: 2
events:
  - name: policy-unknown-attribute
    entities: &cerbos [cerbos, "cerbos:3593"]
    kinds: [bad_config, access_denied]
    description: A changed policy compares an attribute that no request has, so Cerbos denies all new expenses.
    fix: Restore the policy.
    source: https://github.com/cerbos/cerbos/issues/2366
    inject: sed -i s/R.attr.cents/R.attr.amount/ /srv/app/policies/expense.yaml
    revert: sed -i s/R.attr.amount/R.attr.cents/ /srv/app/policies/expense.yaml
  - name: sequence-exhausted-background
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [errors, bad_config]
    description: The ID sequence of payouts reaches the maximum of its type. Restate accepts payouts, but they never complete.
    fix: Widen or restart the sequence.
    source: https://github.com/concourse/concourse/issues/6354
    inject: psql -qc "SELECT setval('payouts_id_seq', 2147483647)" >/dev/null
    revert: psql -qc "SELECT setval('payouts_id_seq', max(id)) FROM payouts" >/dev/null
  - name: sidecar-http1
    entities: [sidecar, "restate:15001", "restate:15002"]
    kinds: [bad_config, errors]
    description: The sidecar restarts with HTTP/1.1 for its upstreams, which serve only HTTP/2.
    fix: Restore h2c in the sidecar.
    source: https://github.com/caddyserver/caddy/issues/4777
    inject: deploy sidecar HTTP_VERSIONS=1.1
    revert: deploy sidecar
  - name: ok-policy-added
    description: Cerbos loads a policy for another kind of resource.
    inject: "sed 's/resource: expense/resource: trip/' /srv/app/policies/expense.yaml >/srv/app/policies/trip.yaml"
    revert: "true"
  - name: journal-mismatch
    entities: [expenses]
    kinds: [bad_deploy, errors]
    description: A release passes the current time to a call without recording the time, so invocations fail when they replay their journal.
    fix: Roll back expenses.
    source: https://github.com/unkeyed/unkey/issues/4979
    inject: deploy expenses-1 VERSION=1.1.0; deploy expenses-2 VERSION=1.1.0
    revert: deploy expenses-1; deploy expenses-2
  - name: batch-limit
    entities: *cerbos
    kinds: [bad_config, errors]
    description: Cerbos restarts with a limit of 10 resources per request, and rejects the checks for lists of expenses.
    fix: Raise maxResourcesPerRequest.
    source: https://github.com/cerbos/cerbos/pull/945
    inject: deploy cerbos MAX_RESOURCES=10
    revert: deploy cerbos
  - name: db-latency-gradual
    entities: *db
    kinds: [slow_dependency]
    description: The network delay to the database grows from 30 to 1200 ms.
    fix: Repair the network path to the database.
    source: https://github.com/brianc/node-postgres/issues/2054
    inject: for ms in 30 100 300 600; do delay db $ms; sleep 12; done; delay db 1200
    revert: reset_network
  - name: invoker-concurrency-limit
    entities: &restate [restate, restate-server, "restate:8080"]
    kinds: [bad_config, queueing, pool_exhaustion, rate_limited]
    description: Restate restarts with one slot for invocations. An invocation that waits for a call holds the slot, and the others queue.
    fix: Raise concurrent-invocations-limit.
    source: https://github.com/restatedev/restate/issues/2758
    inject: deploy restate RESTATE_WORKER__INVOKER__CONCURRENT_INVOCATIONS_LIMIT=1
    revert: deploy restate
  - name: replica-connection-leak
    entities: [expenses, expenses-2, "expenses-2:9080"]
    kinds: [bad_deploy, bad_instance, pool_exhaustion]
    description: expenses-2 gets a release that does not release its database connections. Restate's retries reach expenses-1 after a timeout.
    fix: Roll back expenses-2.
    source: https://github.com/brianc/node-postgres/issues/1777
    inject: deploy expenses-2 VERSION=1.2.0
    revert: deploy expenses-2
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: request-size-limit
    entities: *restate
    kinds: [bad_config, errors]
    description: Restate restarts with a limit of 16 KiB for requests, and rejects receipts.
    fix: Raise request-size-limit.
    source: https://github.com/restatedev/restate/issues/4153
    inject: deploy restate RESTATE_INGRESS__REQUEST_SIZE_LIMIT=16KiB
    revert: deploy restate
  - name: heap-leak
    entities: &ledger [ledger, "ledger:9080"]
    kinds: [memory, bad_deploy, down]
    description: A release of ledger keeps a statement of 6 MB for each read of a balance, until Node.js runs out of heap and exits.
    fix: Roll back ledger.
    source: https://github.com/google/wikiloop-doublecheck/issues/443
    inject: deploy ledger VERSION=1.1.0
    hold: 100s
    revert: deploy ledger
  - name: cerbos-killed-and-ledger-frozen
    entities: *cerbos
    second_entities: *ledger
    kinds: [down, unavailable_dependency, slow_dependency]
    description: Cerbos is killed. Independently, ledger stops responding.
    fix: Start Cerbos, and resume or restart ledger.
    source: https://github.com/grpc/grpc-node/issues/1064
    inject: crash cerbos; freeze ledger
    revert: start cerbos; thaw ledger
  - name: restate-killed
    entities: *restate
    kinds: [down, unavailable_dependency]
    description: The Restate server is killed, as when it exceeds its memory limit.
    fix: Start Restate.
    source: https://github.com/restatedev/restate/issues/4311
    inject: crash restate
    revert: start restate

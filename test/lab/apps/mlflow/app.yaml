sealed: true
packages: [caddy=2.11.2, postgresql=18.6, python=3.14.8, seaweedfs=4.18, uv=0.12.21]
install: |
  uv pip install --quiet --python bin/python --no-deps -r /srv/app/install/requirements.txt
seed: |
  unprivileged initdb db --username=postgres --auth=trust --no-sync --set max_connections=40 >/dev/null
  printf '%s\n' 'host all postgres all trust' 'host all all all scram-sha-256' >db/pg_hba.conf
  mkdir objects
  start db s3
  psql -q -d postgres -c "CREATE USER mlflow PASSWORD 'mlflow'" -c "CREATE USER analyst PASSWORD 'analyst'" -c 'CREATE DATABASE mlflow OWNER mlflow'
  python /srv/app/seed/seed.py
  psql -qc ANALYZE

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: mlflow
  PYTHONPATH: /srv/app
  AWS_ACCESS_KEY_ID: mlflow
  AWS_SECRET_ACCESS_KEY: mlflow
  AWS_DEFAULT_REGION: us-east-1
  AWS_EC2_METADATA_DISABLED: "true"
  MLFLOW_S3_ENDPOINT_URL: http://s3:8333
  # This disables MLflow's usage reports, not OpenTelemetry.
  MLFLOW_DISABLE_TELEMETRY: "true"
  MLFLOW_SERVER_ALLOWED_HOSTS: mlflow
  MLFLOW_SERVER_ENABLE_JOB_EXECUTION: "false"
  MLFLOW_WEBHOOK_ALLOWED_SCHEMES: http
  MLFLOW_WEBHOOK_ALLOW_PRIVATE_IPS: "true"
  # "mlflow server" passes its options to uvicorn in these variables.
  _MLFLOW_SERVER_FILE_STORE: postgresql://mlflow:mlflow@db:5432/mlflow
  _MLFLOW_SERVER_ARTIFACT_ROOT: mlflow-artifacts:/
  _MLFLOW_SERVER_ARTIFACT_DESTINATION: s3://artifacts
  _MLFLOW_SERVER_SERVE_ARTIFACTS: "true"
  OTEL_SEMCONV_STABILITY_OPT_IN: http,database

processes:
  - {name: db, port: 5432, proxied: true, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - name: s3
    port: 8333
    proxied: true
    command: |
      exec weed server -dir objects -ip $ADDRESS -ip.bind $ADDRESS -metricsIp $HOST -metricsPort 9327 -s3 \
        -master.volumeSizeLimitMB 64 -volume.max 20 -volume.preStopSeconds 0
  - {name: deployer, port: 8080, command: "exec gunicorn deployer --bind $ADDRESS:$PORT --graceful-timeout 1 --no-control-socket"}
  - &server
    name: tracking-1
    service: mlflow-tracking
    port: 5000
    env: {VERSION: 3.18.0}
    ready: "curl -H 'Host: mlflow' http://$HOST:$PORT/api/2.0/mlflow/registered-models/search"
    command: |
      exec opentelemetry-instrument uvicorn mlflow.server.fastapi_app:app --host $ADDRESS --port $PORT \
        --timeout-keep-alive 150 --timeout-graceful-shutdown 3
  - {<<: *server, name: tracking-2}
  - {<<: *server, name: artifacts, service: mlflow-artifacts, env: {VERSION: 3.18.0, _MLFLOW_SERVER_ARTIFACTS_ONLY: "true"}}
  - name: caddy
    host: mlflow
    port: 80
    env: {ARTIFACTS_PORT: "5000", OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4317", OTEL_EXPORTER_OTLP_PROTOCOL: grpc}
    command: exec caddy run --adapter caddyfile --config /srv/app/Caddyfile
  - name: migration
    manual: true
    command: |
      mkfifo /tmp/migration-$$
      exec psql -c BEGIN -c 'ALTER TABLE latest_metrics ADD COLUMN source text' -f /tmp/migration-$$
  - {name: notebook, manual: true, command: exec python /srv/app/notebook.py}

rate: 1.5
events:
  - name: s3-down
    entities: &s3 [s3, "s3:8333", seaweedfs]
    kinds: [down, unavailable_dependency]
    description: The object store is killed, so uploads and downloads of artifacts fail.
    fix: Start the object store.
    inject: crash s3
    revert: start s3
  - name: migration-lock
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [slow_dependency, unavailable_dependency, pool_exhaustion]
    description: A migration holds an exclusive lock on the table latest_metrics. The waiting requests fill the connection pools.
    fix: Cancel the migration.
    inject: start migration
    revert: stop migration
  - name: replica-allowed-hosts
    entities: [mlflow-tracking, tracking-2, "tracking-2:5000"]
    kinds: [bad_config, bad_deploy, bad_instance, access_denied]
    description: tracking-2 restarts without the public host name in its allowed hosts, and responds with status 403.
    fix: Restore MLFLOW_SERVER_ALLOWED_HOSTS on tracking-2.
    source: https://github.com/mlflow/mlflow/issues/22095
    inject: deploy tracking-2 MLFLOW_SERVER_ALLOWED_HOSTS=localhost
    revert: deploy tracking-2
  - name: ok-traffic-doubles
    description: A hyperparameter search doubles the traffic.
    inject: start extra-load
    revert: stop extra-load
  - name: webhook-receiver-fails
    entities: [deployer, "deployer:8080"]
    kinds: [errors, unavailable_dependency]
    description: The receiver of the webhook responds with status 503, so new model versions are not deployed.
    fix: Repair the receiver.
    inject: touch deployer.unavailable
    revert: rm deployer.unavailable
  - name: s3-latency-gradual
    entities: *s3
    kinds: [slow_dependency]
    description: The network delay to the object store grows from 30 ms to 2 seconds.
    fix: Repair the network path to s3.
    inject: for ms in 30 80 200 500 1000; do delay s3 $ms; sleep 20; done; delay s3 2000
    hold: 30s
    revert: reset_network
  - name: db-connections-exhausted
    entities: *db
    kinds: [pool_exhaustion, unavailable_dependency]
    description: A notebook leaks connections until PostgreSQL has no free slot. MLflow then loses its idle connections, and cannot reconnect.
    fix: Stop the notebook, and limit the connections of its user.
    inject: |
      start notebook
      sleep 5
      psql -qc "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'mlflow'" >/dev/null
    revert: stop notebook
  - name: artifacts-credentials
    entities: [mlflow-artifacts, artifacts, "artifacts:5000"]
    kinds: [bad_config, bad_deploy, access_denied]
    description: The artifact server restarts with a wrong secret key for the object store.
    fix: Restore AWS_SECRET_ACCESS_KEY on the artifact server.
    inject: deploy artifacts AWS_SECRET_ACCESS_KEY=outdated
    revert: deploy artifacts
  - name: replica-frozen
    entities: [mlflow-tracking, tracking-1, "tracking-1:5000"]
    kinds: [bad_instance, down]
    description: tracking-1 is suspended. Caddy has no health checks, so half of the requests time out.
    fix: Restart tracking-1, and add health checks.
    inject: freeze tracking-1
    revert: thaw tracking-1
  - name: ok-db-backup
    description: A backup dumps the database.
    inject: pg_dump --file backup.sql
    revert: rm backup.sql
  - name: db-password-rotated
    entities: *db
    kinds: [access_denied, bad_config, unavailable_dependency]
    description: The password of MLflow's user changes in PostgreSQL, and its sessions are ended.
    fix: Restore the password, or give the new password to MLflow.
    inject: |
      psql -qc "ALTER USER mlflow PASSWORD 'rotated'" -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'mlflow'" >/dev/null
    revert: psql -qc "ALTER USER mlflow PASSWORD 'mlflow'"
  - name: proxy-wrong-port
    entities: [caddy, mlflow, "mlflow:80"]
    kinds: [bad_config, bad_deploy]
    description: Caddy restarts with a wrong port for the artifact server, and responds with status 502.
    fix: Restore the port in Caddy's configuration.
    inject: deploy caddy ARTIFACTS_PORT=5001
    revert: deploy caddy
  - name: db-read-only-and-artifacts-killed
    entities: *db
    second_entities: [mlflow-artifacts, artifacts, "artifacts:5000"]
    kinds: [bad_config, errors, unavailable_dependency, down]
    description: PostgreSQL becomes read-only. Independently, the artifact server is killed.
    fix: Make the database writable, and start the artifact server.
    inject: |
      psql -qc 'ALTER SYSTEM SET default_transaction_read_only = on' -c 'SELECT pg_reload_conf()' >/dev/null
      crash artifacts
    revert: |
      start artifacts
      psql -qc 'ALTER SYSTEM RESET default_transaction_read_only' -c 'SELECT pg_reload_conf()' >/dev/null
  - name: db-slow-network
    entities: *db
    kinds: [slow_dependency]
    description: Each round trip to PostgreSQL takes 100 ms longer.
    fix: Repair the network path to db.
    inject: delay db 100
    revert: reset_network

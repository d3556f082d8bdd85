packages: [maven=3.9.16, nginx=1.31.1, openjdk=21.0.10, postgresql=18.6]
install: |
  export JAVA_HOME=/srv/opt/lib/jvm MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
  for directory in javaagent hapi kafka plugins/debezium camel; do
    mvn --batch-mode --quiet --file /srv/app/install/${directory##*/}.xml -DincludeScope=runtime -DoutputDirectory=/srv/opt/$directory \
      org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
  done
  # Kafka Connect provides these libraries to its plugins.
  rm plugins/debezium/{connect-api,kafka-clients,slf4j-api}-*.jar
  jar --extract --file hapi/hapi-fhir-jpaserver-base-*.jar ca/uhn/hapi/fhir/jpa/docs/database
seed: |
  for name in db reports-db; do
    unprivileged initdb $name --username=postgres --auth=trust --no-sync >/dev/null
    echo 'host all all all trust' >>$name/pg_hba.conf
    start $name
    psql -h $name --quiet --set ON_ERROR_STOP=1 --file /srv/app/seed/$name.sql
  done
  java $JVM_OPTIONS -cp '/srv/opt/kafka/*' kafka.tools.StorageTool format --cluster-id ZmhpcmZoaXJmaGlyZmhpcg \
    --config /srv/app/config/kafka.properties >/dev/null

env:
  PGUSER: postgres
  JAVA_AGENT: -javaagent:/srv/opt/javaagent/opentelemetry-javaagent-2.34.0.jar
  JVM_OPTIONS: >-
    -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms64m -XX:ReservedCodeCacheSize=128m -Djava.net.preferIPv4Stack=true
    -Dlog4j2.level=INFO -Dlogback.configurationFile=/srv/app/config/logback.xml
  MALLOC_ARENA_MAX: 2

processes:
  - &postgres
    name: db
    port: 5432
    proxied: true
    ready: pg_isready -h $HOST
    command: exec postgres -D $HOST -h $ADDRESS -k '' --fsync=off --wal_level=logical --shared_buffers=32MB
  # hapi has no port, so that the other processes do not wait for its long start. Only lb does.
  - name: hapi
    command: |
      javac -J-XX:TieredStopAtLevel=1 -proc:none -cp '/srv/opt/hapi/*' -d classes /srv/app/Server.java
      exec java $JVM_OPTIONS $JAVA_AGENT -Xms512m -Xmx640m -cp 'classes:/srv/opt/hapi/*' Server
  - {<<: *postgres, name: reports-db, proxied: false}
  - &exporter
    name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@$HOST:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - {<<: *exporter, name: reports-db-exporter, host: reports-db}
  - name: kafka
    port: 9092
    env: {OTEL_JMX_METRICS_EXPERIMENTAL_INCLUDED: kafka.*}
    command: exec java $JVM_OPTIONS $JAVA_AGENT -Xmx256m -cp '/srv/opt/kafka/*' kafka.Kafka /srv/app/config/kafka.properties
  - name: connect
    port: 8083
    env: {OTEL_JMX_METRICS_EXPERIMENTAL_INCLUDED: kafka.*}
    command: |
      exec java $JVM_OPTIONS $JAVA_AGENT -Xmx192m -cp '/srv/opt/kafka/*' org.apache.kafka.connect.cli.ConnectStandalone \
        /srv/app/config/connect.properties /srv/app/config/connector.properties
  - &reports
    name: reports-1
    service: reports
    port: 8080
    env: {CAMEL_MAIN_ROUTES_INCLUDE_PATTERN: "file:/srv/app/config/routes.yaml"}
    command: exec java $JVM_OPTIONS $JAVA_AGENT -Xmx128m -cp '/srv/opt/camel/*' org.apache.camel.main.Main
  - {<<: *reports, name: reports-2}
  - {name: lb, port: 80, ready: "curl --fail http://hapi:8080/fhir/Patient/_history", command: exec nginx -e stderr -c /srv/app/config/nginx.conf}
  - name: migration
    manual: true
    # psql waits for further input, and leaves the transaction open.
    command: exec psql -h db hapi hapi -c BEGIN -c 'CREATE INDEX ON hfj_spidx_token (sp_value)' -f <(sleep 600)

rate: 1.6
events:
  - name: index-migration-lock
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432"]
    kinds: [slow_dependency, unavailable_dependency]
    description: An uncommitted CREATE INDEX blocks writes to hfj_spidx_token. The waiting writes fill the connection pool of hapi.
    fix: End the migration, and create the index concurrently.
    source: https://github.com/hapifhir/hapi-fhir/pull/6489
    inject: start migration
    revert: crash migration
  - name: connector-request-size-background
    entities: &connect [connect, "connect:8083"]
    kinds: [bad_config, failed_job, errors]
    description: The connector gets a max.request.size below the size of its records, and its task fails.
    fix: Raise max.request.size, and restart the task.
    source: https://github.com/confluentinc/confluent-kubernetes-examples/issues/355
    inject: . /srv/app/admin.sh; connector PATCH config '{"producer.override.max.request.size":"512"}'
    revert: . /srv/app/admin.sh; connector PATCH config '{"producer.override.max.request.size":"1048576"}'
  - name: search-parameter-retired
    entities: &hapi [hapi, "hapi:8080"]
    kinds: [bad_config, errors]
    description: A search parameter that clients use is retired, so hapi rejects their searches with status 400.
    fix: Activate the search parameter family.
    source: https://github.com/hapifhir/hapi-fhir/issues/6696
    inject: . /srv/app/admin.sh; family_parameter retired
    revert: . /srv/app/admin.sh; family_parameter active
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: kafka-producer-quota
    entities: &kafka [kafka, "kafka:9092", kafka@kafka, "kafka@kafka:9092"]
    kinds: [rate_limited, bad_config, slow_dependency]
    description: A default quota in the wrong unit limits each producer to 100 bytes per second.
    fix: Remove the quota, and restart the throttled task.
    inject: . /srv/app/admin.sh; quota --add-config producer_byte_rate=100
    revert: . /srv/app/admin.sh; quota --delete-config producer_byte_rate; connector POST tasks/0/restart
  - &read-only
    name: db-read-only
    entities: *db
    kinds: [bad_config, errors, unavailable_dependency]
    description: db rejects writes, as a managed database does near its storage limit.
    fix: Turn default_transaction_read_only off.
    inject: . /srv/app/admin.sh; read_only on
    revert: . /srv/app/admin.sh; read_only off
  - {<<: *read-only, name: db-read-only-returns}
  - name: consumer-frozen
    entities: [reports, reports-2, "reports-2:8080"]
    kinds: [bad_instance, down, consumer_lag]
    description: reports-2 is suspended. Its requests hang, and it keeps its partitions until its session expires.
    fix: Resume or replace reports-2.
    inject: freeze reports-2
    revert: thaw reports-2
  - name: connector-paused
    entities: *connect
    kinds: [bad_config, replication_lag, consumer_lag, failed_job]
    description: The connector is paused for maintenance, and is not resumed.
    fix: Resume the connector.
    source: https://streamkap.com/resources-and-guides/debezium-replication-slot-issues
    inject: . /srv/app/admin.sh; connector PUT pause
    revert: . /srv/app/admin.sh; connector PUT resume
  - name: body-limit-and-reports-db-down
    entities: [nginx, lb, "lb:80"]
    second_entities: [reports-db, "reports-db:5432", postgresql@reports-db, "postgresql@reports-db:5432"]
    kinds: [bad_config, down, unavailable_dependency]
    description: nginx limits request bodies to 1 KiB, which rejects transaction bundles. At the same time, reports-db is killed.
    fix: Raise client_max_body_size, and start reports-db.
    inject: echo 'client_max_body_size 1k;' >nginx-limits.conf; signal lb HUP; crash reports-db
    revert: rm nginx-limits.conf; signal lb HUP; start reports-db
  - name: ok-db-maintenance
    description: db is vacuumed, and the indexes of a table are rebuilt concurrently.
    inject: psql -h db hapi --quiet -c 'VACUUM ANALYZE' -c 'REINDEX TABLE CONCURRENTLY hfj_spidx_token'
    revert: "true"
  - name: hapi-frozen
    entities: *hapi
    kinds: [down, unavailable_dependency]
    description: The JVM of hapi is suspended. It accepts connections, but does not respond.
    fix: Resume or restart hapi.
    inject: freeze hapi
    revert: thaw hapi
  - name: db-latency-gradual
    entities: *db
    kinds: [slow_dependency]
    description: The network delay to db grows from 5 to 160 ms in 150 seconds.
    fix: Repair the network path to db.
    inject: for ms in 5 15 30 50 80 120; do delay db $ms; sleep 25; done; delay db 160
    hold: 30s
    revert: reset_network
  - name: kafka-killed
    entities: *kafka
    kinds: [down, unavailable_dependency]
    description: The only broker is killed.
    fix: Start the broker.
    inject: crash kafka
    revert: start kafka

packages: [maven=3.9.16, nginx=1.31.1, openjdk=21.0.10, postgresql=18.6, redis-server=8.8.0]
install: |
  export JAVA_HOME=/srv/opt/lib/jvm JDK_JAVA_OPTIONS=-XX:TieredStopAtLevel=1
  for name in engine gateway; do
    mvn --batch-mode --quiet --file /srv/app/install/$name dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$PWD/$name/lib
    javac -proc:none -parameters -cp "$name/lib/*" -d $name/classes /srv/app/install/$name/*.java
  done
seed: |
  unprivileged initdb db --username=postgres --auth=trust --no-sync >/dev/null
  printf 'host all postgres all trust\nhost all all all scram-sha-256\n' >>db/pg_hba.conf
  start db
  psql -qd postgres -c "CREATE USER flowable PASSWORD 'flowable'" -c 'CREATE DATABASE flowable OWNER flowable'

  for name in trusted renewed; do
    openssl req -quiet -x509 -newkey rsa:2048 -noenc -days 36500 -subj /O=$name/CN=bank -addext subjectAltName=DNS:bank -keyout $name.key -out $name.crt
  done
  keytool -importcert -noprompt -file trusted.crt -keystore truststore.p12 -storepass changeit
  cp trusted.crt bank.crt
  cp trusted.key bank.key
  touch gateway.properties

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: flowable
  JDK_JAVA_OPTIONS: >-
    -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms192m -Xmx384m
    -Djavax.net.ssl.trustStore=/srv/data/truststore.p12 -Djavax.net.ssl.trustStorePassword=changeit

processes:
  - {name: db, port: 5432, proxied: true, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - {name: redis, port: 6379, command: exec redis-server --bind $ADDRESS --protected-mode no --save ''}
  - {name: redis-exporter, host: redis, port: 9121, command: "exec redis_exporter -redis.addr redis://redis:6379 -web.listen-address $ADDRESS:$PORT"}
  - {name: credit-bureau, port: 80, command: exec nginx -e stderr -c /srv/app/config/credit-bureau.conf}
  - {name: bank, port: 443, command: exec nginx -e stderr -c /srv/app/config/bank.conf}
  - &engine
    name: engine-1
    service: engine
    port: 8080
    # The first HTTP tasks are slow, because they load many classes.
    ready: |
      for key in quote payout; do
        curl -fs -H 'Content-Type: application/json' http://$HOST:$PORT/process-api/runtime/process-instances \
          -d '{"processDefinitionKey": "'$key'", "variables": [{"name": "amount", "value": 500}]}'
      done
    command: exec java -cp '/srv/opt/engine/classes:/srv/opt/engine/lib/*' lab.Engine --spring.config.location=/srv/app/config/engine.yaml
  - {<<: *engine, name: engine-2}
  - name: gateway
    port: 80
    ready: "curl -fs -H 'X-Client-Id: probe' http://gateway/api/runtime/tasks"
    command: exec java -cp '/srv/opt/gateway/classes:/srv/opt/gateway/lib/*' lab.Gateway --spring.config.location=/srv/app/config/gateway.yaml
  - name: history-cleanup
    manual: true
    command: |
      mkfifo /tmp/history-cleanup-$$
      exec psql -c BEGIN -c 'LOCK act_hi_actinst' -f /tmp/history-cleanup-$$

rate: 1.5
events:
  - name: definition-unknown-variable
    entities: [engine]
    kinds: [bad_deploy, bad_config, errors]
    description: A new version of the process definition quote uses a variable that clients do not send.
    fix: Deploy the previous process definition.
    inject: /srv/app/definition deploy quote 's/{amount}/{loanAmount}/'
    revert: /srv/app/definition deploy quote
  - name: history-table-lock
    # JDBC spans have only the name of the database, flowable.
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres, flowable]
    kinds: [slow_dependency, unavailable_dependency]
    description: A cleanup script holds an exclusive lock on a history table. The blocked queries fill the connection pools.
    fix: End the transaction of the cleanup script.
    inject: start history-cleanup
    revert: stop history-cleanup
  - name: gateway-rate-limit
    entities: [gateway]
    kinds: [rate_limited, bad_config]
    description: A configuration change lowers the gateway's rate limit to one request per second.
    fix: Restore the rate limit.
    inject: /srv/app/configure-gateway route.requested-tokens=100
    revert: /srv/app/configure-gateway
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: bank-certificate-background
    entities: [bank, "bank:443"]
    kinds: [tls_failure]
    description: The bank changes to a certificate that the engine does not trust, so the asynchronous jobs of payouts fail.
    fix: Restore or trust the bank's certificate, and retry the dead-letter jobs.
    inject: cp renewed.crt bank.crt; cp renewed.key bank.key; signal bank HUP
    revert: cp trusted.crt bank.crt; cp trusted.key bank.key; signal bank HUP
  - &redis-frozen
    name: redis-frozen
    entities: [redis, "redis:6379", redis@redis, "redis@redis:6379", Redis, redis@Redis]
    kinds: [unavailable_dependency, down, slow_dependency]
    description: Redis is suspended. The rate limiter admits each request after a timeout of 2 s.
    fix: Resume or restart Redis.
    source: https://github.com/spring-cloud/spring-cloud-gateway/issues/1634
    inject: freeze redis
    revert: thaw redis
  - {<<: *redis-frozen, name: redis-frozen-returns}
  - name: credit-bureau-frozen
    entities: [credit-bureau, "credit-bureau:80"]
    kinds: [unavailable_dependency, down, slow_dependency]
    description: The credit bureau stops responding. The HTTP tasks have no timeout and keep their database connections.
    fix: Restore the credit bureau, and give the HTTP task a timeout.
    inject: freeze credit-bureau
    revert: thaw credit-bureau
  - name: gateway-wrong-prefix
    entities: [gateway]
    kinds: [bad_config]
    description: A configuration change makes the gateway strip one path segment too many.
    fix: Restore the route.
    inject: /srv/app/configure-gateway route.strip-prefix=2
    revert: /srv/app/configure-gateway
  - name: db-latency-gradual
    entities: *db
    kinds: [slow_dependency]
    description: The network delay to db grows from 5 to 150 ms.
    fix: Repair the network path to db.
    inject: for ms in 5 10 20 40 70 110; do delay db $ms; sleep 25; done; delay db 150
    hold: 25s
    revert: reset_network
  - name: ok-definition-deployed
    description: A new version of the process definition review renames its task.
    inject: /srv/app/definition deploy review 's/Approve the loan/Review the application/'
    revert: "true"
  - name: definition-suspended-and-credit-bureau-quota
    entities: [engine]
    second_entities: [credit-bureau, "credit-bureau:80"]
    kinds: [bad_config, errors, rate_limited]
    description: An operator suspends the process definition payout, and the credit bureau rejects requests with status 429.
    fix: Activate the process definition, and raise the quota at the credit bureau.
    inject: /srv/app/definition suspend payout; touch quota-exceeded
    revert: /srv/app/definition activate payout; rm quota-exceeded
  - name: db-password-rotated
    entities: *db
    kinds: [access_denied, bad_config]
    description: The password of the engine's database user is changed, and the user's connections are closed.
    fix: Restore the password, or give the new password to the engine.
    inject: |
      psql -qo /dev/null -c "ALTER USER flowable PASSWORD 'rotated'" \
        -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'flowable'"
    revert: psql -qc "ALTER USER flowable PASSWORD 'flowable'"
  - name: engine-replica-killed
    entities: [engine, engine-2, "engine-2:8080"]
    kinds: [down, bad_instance, unavailable_dependency]
    description: engine-2 is killed. The gateway has no health checks, and still sends it half of the requests.
    fix: Start engine-2.
    source: https://github.com/spring-cloud/spring-cloud-gateway/issues/2416
    inject: crash engine-2
    revert: start engine-2

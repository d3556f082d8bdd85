sealed: true
packages: [maven=3.9.16, nginx=1.31.1, openjdk=21.0.10, openldap=2.6.13, postgresql=18.6]
install: |
  export JAVA_HOME=/srv/opt/lib/jvm JDK_JAVA_OPTIONS=-XX:TieredStopAtLevel=1
  for artifact in org.keycloak:keycloak-quarkus-dist:26.7.3:tar.gz com.unboundid:unboundid-ldapsdk:7.0.6; do
    mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy -Dartifact=$artifact -DoutputDirectory=. -Dmdep.stripVersion
  done
  javac -cp unboundid-ldapsdk.jar -d directory /srv/app/install/Directory.java

  mkdir -p keycloak/data
  tar -xf keycloak-quarkus-dist.tar.gz -C keycloak --strip-components=1
  rm keycloak-quarkus-dist.tar.gz
  ln -s /srv/app/realms keycloak/data/import
  keycloak/bin/kc.sh build --db=postgres --features=opentelemetry-logs,opentelemetry-metrics --health-enabled=true \
    --metrics-enabled=true --event-metrics-user-enabled=true \
    --tracing-enabled=true --telemetry-logs-enabled=true --telemetry-metrics-enabled=true
seed: |
  unprivileged initdb db --username=postgres --auth=trust --no-sync >/dev/null
  echo 'host all all all trust' >>db/pg_hba.conf
  start db
  psql -qd postgres -c 'CREATE USER keycloak' -c 'CREATE DATABASE keycloak OWNER keycloak'
  openssl req -quiet -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 36500 -subj /CN=sso -keyout sso.key -out sso.crt

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: keycloak
  JAVA_OPTS: -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:ReservedCodeCacheSize=128m -Djava.net.preferIPv4Stack=true

processes:
  - {name: db, port: 5432, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - name: ldap
    port: 389
    proxied: true
    command: exec java $JAVA_OPTS -Xmx64m -cp /srv/opt/directory:/srv/opt/unboundid-ldapsdk.jar Directory $ADDRESS /srv/app/directory.ldif
  - &keycloak
    name: keycloak-1
    service: keycloak
    port: 8080
    # Frequent health checks slow down the start.
    ready: sleep 3; curl -fs http://$HOST:9000/health/ready && curl -fs http://$HOST:$PORT/realms/staff
    command: |
      JAVA_OPTS+=' -Xms384m -Xmx512m'
      # Keycloak has its own options for the exporters.
      unset OTEL_EXPORTER_OTLP_ENDPOINT OTEL_EXPORTER_OTLP_PROTOCOL
      exec /srv/opt/keycloak/bin/kc.sh --config-file=/srv/app/keycloak.conf start --optimized --import-realm \
        --http-host=$ADDRESS --cache-embedded-network-bind-port=780${HOST#keycloak-}
  - {<<: *keycloak, name: keycloak-2}
  - {name: nginx, host: sso, port: 443, command: exec nginx -e stderr -c /srv/app/nginx.conf}
  - name: maintenance
    manual: true
    command: |
      mkfifo /tmp/maintenance-$$
      exec psql -c BEGIN -c 'LOCK offline_user_session IN SHARE MODE' -f /tmp/maintenance-$$

rate: 1.5
events:
  - name: ldap-bind-password
    entities: &ldap [ldap, "ldap:389"]
    kinds: [access_denied, bad_config]
    description: The password of Keycloak's account in the LDAP directory is changed.
    fix: Restore the password, or give the new password to Keycloak.
    source: https://github.com/keycloak/keycloak/issues/20177
    inject: ldappasswd -xH ldap://ldap -D cn=admin -w admin -s rotated cn=keycloak,dc=example
    hold: 120s
    revert: ldappasswd -xH ldap://ldap -D cn=admin -w admin -s password cn=keycloak,dc=example
  - name: ok-signing-key-rotated
    description: The realm customers gets a new signing key, and the old key stays valid.
    inject: |
      /srv/app/admin POST customers/components \
        '{"name": "rsa-2", "providerId": "rsa-generated", "providerType": "org.keycloak.keys.KeyProvider", "config": {"priority": ["200"]}}'
    revert: "true"
  - &db-read-only
    name: db-read-only
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [errors, bad_config, unavailable_dependency]
    description: The database becomes read-only, as a former primary does after a failover.
    fix: Make the database writable.
    source: https://github.com/keycloak/keycloak/issues/24493
    inject: echo 'default_transaction_read_only = on' >db/postgresql.auto.conf; signal db HUP
    revert: echo >db/postgresql.auto.conf; signal db HUP
  - {<<: *db-read-only, name: db-read-only-returns}
  - name: client-secret-changed
    entities: [keycloak]
    kinds: [access_denied, bad_config]
    description: An administrator changes the secret of the client billing, which still sends the old secret.
    fix: Restore the secret, or give the new secret to the client.
    source: https://github.com/Waziup/WaziCloud/issues/173
    inject: /srv/app/admin PUT customers/clients/billing '{"clientId":"billing","serviceAccountsEnabled":true,"secret":"rotated"}'
    revert: /srv/app/admin PUT customers/clients/billing '{"clientId":"billing","serviceAccountsEnabled":true,"secret":"secret"}'
  - name: ldap-latency-gradual
    entities: *ldap
    kinds: [slow_dependency]
    description: The network delay to the LDAP directory grows from 50 to 1200 ms.
    fix: Repair the network path to the LDAP directory.
    source: https://github.com/keycloak/keycloak/issues/16244
    inject: for ms in 50 100 200 400 600 900; do delay ldap $ms; sleep 25; done; delay ldap 1200
    hold: 25s
    revert: reset_network
  - name: proxy-header-buffer
    entities: [nginx, sso, "sso:443"]
    kinds: [bad_config, errors]
    description: The proxy's buffer for response headers becomes too small for the cookies of a login.
    fix: Raise proxy_buffer_size.
    source: https://github.com/bitnami/charts/issues/9043
    inject: sed -i 's/buffer_size 8k/buffer_size 1k/' /srv/app/nginx.conf; signal nginx HUP
    hold: 120s
    revert: sed -i 's/buffer_size 1k/buffer_size 8k/' /srv/app/nginx.conf; signal nginx HUP
  - name: session-table-lock
    entities: *db
    kinds: [slow_dependency, unavailable_dependency]
    description: A maintenance script blocks writes to the table of sessions.
    fix: End the transaction of the maintenance script.
    source: https://github.com/keycloak/keycloak/issues/42861
    inject: start maintenance
    revert: stop maintenance
  - name: group-renamed-background
    entities: [keycloak]
    kinds: [bad_config, failed_job]
    description: An administrator renames the group to which the onboarding workflow adds new users.
    fix: Restore the name of the group, or update the workflow.
    source: https://github.com/keycloak/keycloak/issues/11236
    inject: /srv/app/admin PUT customers/groups/members '{"name":"subscribers"}'
    hold: 120s
    revert: /srv/app/admin PUT customers/groups/members '{"name":"members"}'
  - name: ok-traffic-doubles
    description: The request rate doubles.
    inject: start extra-load
    revert: stop extra-load
  - name: redirect-uri-and-ldap-frozen
    entities: [keycloak]
    second_entities: [ldap, "ldap:389"]
    kinds: [bad_config, unavailable_dependency, down, slow_dependency]
    description: The client shop gets a wrong redirect URI, and the LDAP directory stops responding.
    fix: Restore the redirect URI, and resume the LDAP directory.
    source: https://github.com/keycloak/keycloak/issues/12831
    inject: /srv/app/admin PUT customers/clients/shop '{"clientId":"shop","redirectUris":["https://shop/callback"]}'; freeze ldap
    hold: 120s
    revert: /srv/app/admin PUT customers/clients/shop '{"clientId":"shop","redirectUris":["http://shop/callback"]}'; thaw ldap
  - name: db-stopped
    entities: *db
    kinds: [down, unavailable_dependency]
    description: The database is shut down.
    fix: Start the database.
    source: https://github.com/keycloak/keycloak/issues/17610
    inject: signal db INT; stop db
    revert: start db
  - name: profile-attribute-required
    entities: [keycloak]
    kinds: [bad_config]
    description: The user profiles of both realms get a required attribute that no user has.
    fix: Make the attribute optional.
    source: https://github.com/keycloak/keycloak/issues/36108
    inject: |
      attribute='{"name": "phone", "required": {"roles": ["user"]}, "permissions": {"edit": ["admin", "user"]}}'
      for realm in customers staff; do
        /srv/app/admin GET $realm/users/profile >$realm-profile.json
        /srv/app/admin PUT $realm/users/profile "$(sed "s/\"attributes\":\[/&$attribute,/" $realm-profile.json)" >/dev/null
      done
    hold: 120s
    revert: for realm in customers staff; do /srv/app/admin PUT $realm/users/profile @$realm-profile.json >/dev/null; done
  - name: replica-frozen
    entities: [keycloak, keycloak-2, "keycloak-2:8080"]
    kinds: [bad_instance, down, unavailable_dependency]
    description: keycloak-2 is suspended. The proxy and the distributed caches of keycloak-1 wait for it.
    fix: Resume or replace keycloak-2.
    source: https://github.com/keycloak/keycloak/issues/46298
    inject: freeze keycloak-2
    revert: thaw keycloak-2

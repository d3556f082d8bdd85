sealed: true
packages: [mailpit=1.30.1, nginx=1.31.1, postgresql=18.6, python=3.13.16, redis-server=8.8.0, uv=0.12.21]
install: |
  uv pip install --quiet --python bin/python --compile-bytecode --no-deps -r /srv/app/install/requirements.txt
seed: |
  unprivileged initdb db --username=postgres --auth=trust --no-sync >/dev/null
  echo 'host all all all trust' >>db/pg_hba.conf
  start db cache
  psql -q -d postgres -c 'CREATE USER wagtail' -c 'CREATE DATABASE wagtail OWNER wagtail'
  python /srv/app/seed/seed.py

env:
  PGHOST: db
  PGUSER: postgres
  PGDATABASE: wagtail
  PYTHONPATH: /srv/app
  DJANGO_SETTINGS_MODULE: website.settings
  OTEL_SEMCONV_STABILITY_OPT_IN: http,database
  VERSION: 1.4.0

processes:
  - {name: db, port: 5432, ready: pg_isready, command: exec postgres -D db -h $ADDRESS -k '' --fsync=off}
  - name: db-exporter
    host: db
    port: 9187
    command: DATA_SOURCE_NAME=postgres://postgres@db:5432/postgres?sslmode=disable exec postgres_exporter --web.listen-address=$ADDRESS:$PORT
  - {name: cache, port: 6379, proxied: true, command: exec redis-server --bind $ADDRESS --protected-mode no --save ''}
  - {name: cache-exporter, host: cache, port: 9121, command: "exec redis_exporter -redis.addr cache:6379 -web.listen-address $ADDRESS:$PORT"}
  - name: smtp
    port: 25
    command: exec mailpit --smtp $ADDRESS:$PORT --listen $ADDRESS:8025 --database mail.db --smtp-disable-rdns --disable-version-check
  - {name: videos, port: 8080, proxied: true, command: "exec gunicorn videos --bind $ADDRESS:$PORT --no-control-socket"}
  - {name: worker, service: wagtail-worker, command: exec opentelemetry-instrument django-admin db_worker --skip-checks --interval 2}
  - &web
    name: site-1
    service: wagtail-site
    port: 8000
    ready: "curl -H 'Host: www' http://$HOST:$PORT/exhibition-0/"
    # nginx must close idle connections before gunicorn does, because it does not retry POST requests.
    command: |
      exec opentelemetry-instrument gunicorn website.wsgi --bind $ADDRESS:$PORT --threads 6 --keep-alive 75 \
        --graceful-timeout 5 --preload --no-control-socket
  - {<<: *web, name: site-2}
  - {<<: *web, name: api, service: wagtail-api}
  - {name: nginx, host: www, port: 80, command: cp /srv/app/nginx.conf .; exec nginx -e stderr -c /srv/data/nginx.conf}
  - name: maintenance
    manual: true
    command: |
      mkfifo /tmp/maintenance-$$
      exec psql -c BEGIN -c 'LOCK wagtailsearch_indexentry' -f /tmp/maintenance-$$

rate: 1.8
events:
  - name: oembed-slow
    entities: [videos, "videos:8080"]
    kinds: [slow_dependency]
    description: The oEmbed provider takes 4 seconds to respond, which delays the pages with a video.
    fix: Repair the provider, or cache embeds for longer.
    source: https://github.com/wagtail/wagtail/issues/12054
    inject: delay videos 4000
    revert: reset_network
  - name: replica-allowed-hosts
    entities: [wagtail-site, site-1, "site-1:8000"]
    kinds: [bad_deploy, bad_config, bad_instance]
    description: Version 1.5.0 on site-1 lacks the public host name in ALLOWED_HOSTS, and responds with status 400.
    fix: Roll site-1 back.
    source: https://github.com/wagtail-deprecated/wagtaildemo/issues/101
    inject: deploy site-1 VERSION=1.5.0 ALLOWED_HOSTS=localhost
    revert: deploy site-1
  - name: search-index-lock
    entities: &db [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [slow_dependency, unavailable_dependency]
    description: A maintenance transaction holds an exclusive lock on the table of the search index.
    fix: Cancel the transaction.
    inject: start maintenance
    revert: stop maintenance
  - name: ok-cache-flush
    description: An operator empties the cache.
    inject: redis-cli -h cache flushall >/dev/null
    revert: "true"
  - &smtp
    name: smtp-recipient-rejected
    entities: [smtp, "smtp:25"]
    kinds: [access_denied, bad_config, errors, unavailable_dependency]
    description: The mail server no longer relays to the recipient of the contact form.
    fix: Allow the recipient on the mail server.
    source: https://github.com/ietf-tools/www/issues/2
    inject: deploy smtp MP_SMTP_ALLOWED_RECIPIENTS=@example.org
    revert: deploy smtp
  - {<<: *smtp, name: smtp-recipient-rejected-returns}
  - name: renditions-missing
    entities: [wagtail-site]
    kinds: [errors, disk, bad_config]
    description: The files of the image renditions are missing, but the database still lists them.
    fix: Restore the files, or generate the renditions again.
    source: https://github.com/wagtail/wagtail/issues/1066
    inject: mv media/images renditions
    revert: mv -T renditions media/images
  - name: worker-killed-background
    entities: [wagtail-worker, worker]
    kinds: [down, consumer_lag]
    description: The task worker is killed, so the files of deleted documents remain public.
    fix: Start the worker.
    inject: crash worker
    revert: start worker
  - name: cache-latency-gradual
    entities: [cache, "cache:6379", redis@cache, "redis@cache:6379", redis]
    kinds: [slow_dependency]
    description: The network delay to Redis grows from 20 ms to 1 second.
    fix: Repair the network path to cache.
    source: https://github.com/wagtail/wagtail/issues/2916
    inject: for ms in 20 50 100 200 400 700; do delay cache $ms; sleep 25; done; delay cache 1000
    hold: 30s
    revert: reset_network
  - name: api-secret-key
    entities: [wagtail-api, api, "api:8000"]
    kinds: [bad_config, bad_deploy, access_denied]
    description: The API restarts with a new SECRET_KEY, which invalidates all API tokens.
    fix: Restore the key, or add it to SECRET_KEY_FALLBACKS.
    source: https://github.com/fecgov/fecfile-web-api/issues/26
    inject: deploy api SECRET_KEY=rotated
    revert: deploy api
  - name: ok-rolling-restart
    description: The replicas of the site are drained and restarted one after the other with version 1.4.1.
    inject: |
      for replica in site-2 site-1; do
        sed "s/$replica:8000/& down/" /srv/app/nginx.conf >nginx.conf
        old_worker=$(pgrep --newest --parent "$(cat /srv/run/nginx.pid)")
        signal nginx HUP
        timeout 60 tail --pid="$old_worker" -f /dev/null
        deploy $replica VERSION=1.4.1
      done
      cp /srv/app/nginx.conf .
      signal nginx HUP
    revert: "true"
  - name: upload-limit-and-table-privilege
    entities: [nginx, www, "www:80"]
    second_entities: [db, "db:5432", postgresql@db, "postgresql@db:5432", postgres]
    kinds: [bad_config, access_denied]
    description: nginx limits uploads to 10 kB. Independently, the database user loses the privilege to insert form submissions.
    fix: Raise client_max_body_size, and grant the privilege.
    source: https://github.com/wagtail/wagtail/issues/616
    inject: |
      sed -i 's/client_max_body_size 10m/client_max_body_size 10k/' nginx.conf
      signal nginx HUP
      psql -qc 'REVOKE INSERT ON wagtailforms_formsubmission FROM wagtail'
    revert: |
      cp /srv/app/nginx.conf .
      signal nginx HUP
      psql -qc 'GRANT INSERT ON wagtailforms_formsubmission TO wagtail'
  - name: site-hostname
    entities: [wagtail-site]
    kinds: [bad_config, changed_code_path]
    description: An administrator changes the host name of the only site and clears its default flag. All pages respond with status 404.
    fix: Restore the settings of the site.
    source: https://github.com/wagtail/wagtail/pull/14014
    inject: psql -qc "UPDATE wagtailcore_site SET hostname = 'staging', is_default_site = false"
    revert: |
      psql -qc "UPDATE wagtailcore_site SET hostname = 'www', is_default_site = true"
      redis-cli -h cache flushall >/dev/null
  - name: documents-disk-full
    entities: [wagtail-api, api, "api:8000"]
    kinds: [disk]
    description: The volume of the documents is full, so uploads fail.
    fix: Free space on the volume, or enlarge it.
    inject: |
      mkdir -p volume
      mount -t tmpfs -o size=1m tmpfs volume
      cp media/documents/guide-* volume
      cat /dev/zero >volume/archive.tar 2>/dev/null || true
      mount --bind volume media/documents
    revert: umount --lazy media/documents volume

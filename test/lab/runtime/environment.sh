# The environment of all processes and scripts in a sandbox.
export PATH=/srv/opt/bin:/srv/bin:/usr/sbin:/usr/bin:/sbin:/bin:/srv/tools/bin
export HOME=/srv/data USER=app LANG=C.UTF-8 TZ=UTC
export OTEL_EXPORTER_OTLP_ENDPOINT=http://collector:4318 OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf

. /srv/run/environment
cd /srv/data

# A file server that needs no packages.
seed: echo hello >index.html
processes:
  - {name: web, port: 80, proxied: true, command: exec /srv/tools/bin/python -m http.server --bind $ADDRESS $PORT}
  - {name: daemon, command: setsid sleep infinity & exec sleep infinity}
  - {name: all-addresses, port: 81, manual: true, command: exec /srv/tools/bin/python -m http.server --bind 0.0.0.0 $PORT}
  - {name: same-port, port: 81, manual: true, command: exec sleep infinity}
  - {name: broken, port: 82, manual: true, command: echo no such setting; exit 1}
  - {name: printer, manual: true, command: echo "$(hostname) $OTEL_RESOURCE_ATTRIBUTES $TEXT" >printed; exec sleep infinity, ready: test -s printed}
rate: 8
events:
  - {name: killed, entities: [web], kinds: [down], description: web is killed., fix: Start web., inject: crash web, revert: start web}
  - {name: ok-frozen-daemon, description: An unused process is suspended., inject: freeze daemon, revert: thaw daemon}

#!/usr/bin/env bash
# Traefik 3.7.1: network.peer.address of the CLIENT span for a backend holds the host name from the URL of the server.
# The semantic conventions define it as an IP address or a Unix socket. The span therefore does not tell which of the
# addresses behind a name has answered.
# Exits non-zero if the output differs from the expected line below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
micromamba create -y -q -p "$dir/env" -c conda-forge traefik=3.7.1
output=$(python3 - <<'PY'
import gzip, http.server, re, socket, subprocess, threading, time, urllib.request

exports = []

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        while self.headers["Transfer-Encoding"] == "chunked":
            size = int(self.rfile.readline(), 16)
            body += self.rfile.read(size + 2)[:size]
            if size == 0:
                break
        exports.append(gzip.decompress(body) if self.headers["Content-Encoding"] == "gzip" else body)
        self.do_GET()

    def log_message(self, *args):
        pass

# One server is both the backend and the OTLP receiver.
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()

with socket.create_server(("127.0.0.1", 0)) as probe:
    port = probe.getsockname()[1]

with open("routes.yaml", "w") as routes:
    routes.write("http: {routers: {all: {rule: 'PathPrefix(`/`)', service: backend}}, "
                 "services: {backend: {loadBalancer: {servers: [{url: 'http://localhost:%d'}]}}}}" % server.server_port)

traefik = subprocess.Popen(
    ["env/bin/traefik", f"--entrypoints.web.address=127.0.0.1:{port}", "--providers.file.filename=routes.yaml",
     "--global.checknewversion=false", f"--tracing.otlp.http.endpoint=http://127.0.0.1:{server.server_port}/v1/traces"],
    stdout=subprocess.DEVNULL)

try:
    for _ in range(300):
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}/")
            break
        except OSError:
            time.sleep(0.2)
finally:
    traefik.terminate()  # exports the remaining spans
    traefik.wait()

# In protobuf, a short string attribute is its key, four bytes of framing, and its value.
data = b"".join(exports)
matches = re.finditer(rb"network\.peer\.address\x12.\n(.)", data, re.S)
print(" ".join(sorted({data[m.end():m.end() + m[1][0]].decode() for m in matches})))
PY
)
echo "network.peer.address: $output"
# The address is that of the client in the SERVER span.
[ "$output" = "127.0.0.1 localhost" ]

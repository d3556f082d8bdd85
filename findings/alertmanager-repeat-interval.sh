#!/usr/bin/env bash
# Alertmanager 0.25.0 (Debian 12): if repeat_interval equals group_interval, a firing alert is sent
# only at every second interval. A dead man's switch then receives half of the expected heartbeats.
# With a shorter repeat_interval, the alert is sent at every interval. Here group_interval is 2s.
# Exits non-zero if the output differs from the expected lines below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get -qq download 'prometheus-alertmanager=0.25.0*' 2>/dev/null
dpkg -x prometheus-alertmanager_*.deb package
output=$(python3 <<'PY'
import http.server, json, socket, subprocess, time, urllib.request

arrivals = {"2s": [], "1s": []}  # by repeat_interval

class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        notification = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        arrivals[notification["commonLabels"]["repeat"]].append(time.monotonic())
        time.sleep(0.05)  # the latency of a remote receiver
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_): pass

def post_alerts(address):
    alerts = json.dumps([{"labels": {"repeat": repeat}} for repeat in arrivals]).encode()
    for _ in range(100):
        try:
            return urllib.request.urlopen(urllib.request.Request(f"http://{address}/api/v2/alerts", alerts, {"Content-Type": "application/json"}))
        except OSError:
            time.sleep(0.1)
    raise TimeoutError("Alertmanager did not accept the alerts")

webhook = http.server.HTTPServer(("127.0.0.1", 0), Webhook)
webhook.timeout = 1
routes = [{"matchers": [f'repeat="{repeat}"'], "repeat_interval": repeat} for repeat in arrivals]
with open("config.yml", "w") as config:
    json.dump({
        "route": {"receiver": "webhook", "group_wait": "1s", "group_interval": "2s", "routes": routes},
        "receivers": [{"name": "webhook", "webhook_configs": [{"url": f"http://127.0.0.1:{webhook.server_port}"}]}],
    }, config)
with socket.create_server(("127.0.0.1", 0)) as s:
    address = "%s:%d" % s.getsockname()
alertmanager = subprocess.Popen(["package/usr/bin/prometheus-alertmanager", "--config.file=config.yml", "--storage.path=data",
                                 "--cluster.listen-address=", "--web.listen-address=" + address, "--log.level=error"])
try:
    post_alerts(address)
    deadline = time.monotonic() + 30
    while min(map(len, arrivals.values())) < 5 and time.monotonic() < deadline:
        webhook.handle_request()
finally:
    alertmanager.terminate()
    alertmanager.wait()
for repeat, times in arrivals.items():
    print(f"repeat_interval {repeat}: gaps", *(f"{b - a:.0f}s" for a, b in zip(times, times[1:5])))
PY
)
echo "$output"
[ "$output" = "repeat_interval 2s: gaps 4s 4s 4s 4s
repeat_interval 1s: gaps 2s 2s 2s 2s" ]

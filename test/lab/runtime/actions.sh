# The functions that the scripts of an application can call. NAME is the name of a process.

# start NAME... starts each process and waits until it is ready.
start() {
	local name
	for name; do
		_start "$name"
	done
}

# stop NAME... sends SIGTERM to each process and waits for it.
stop() {
	local name
	for name; do
		_supervisorctl stop "$name"
		_close_proxy "$name"
	done
}

# deploy NAME [VARIABLE=VALUE...] restarts a process with further variables. Without any, it rolls back.
# VERSION sets service.version.
deploy() {
	local name=$1 variable
	shift

	stop "$name"
	for variable; do
		printf 'export %q\n' "$variable"
	done >"/srv/run/$name.deployed"
	start "$name"
}

# signal NAME SIGNAL signals a process, but not its children.
signal() { kill -s "$2" "$(_pid "$1")"; }

# crash NAME kills a process with all its children. freeze NAME suspends them, and thaw NAME resumes them.
crash() {
	_signal_all "$1" KILL
	stop "$1"
}
freeze() { _signal_all "$1" STOP; }
thaw() { _signal_all "$1" CONT; }

# toxic NAME TYPE ATTRIBUTES adds or changes a Toxiproxy toxic on the responses of a proxied process.
toxic() {
	local body="{\"name\": \"$2\", \"type\": \"$2\", \"attributes\": $3}"
	_toxiproxy PATCH "proxies/$1/toxics/$2" "$body" 2>/dev/null || _toxiproxy POST "proxies/$1/toxics" "$body"
}

# delay NAME MILLISECONDS delays the responses of a proxied process.
delay() { toxic "$1" latency "{\"latency\": $2, \"jitter\": $(($2 / 10))}"; }

# reset_network removes all toxics.
reset_network() { _toxiproxy POST reset; }

# unprivileged COMMAND... runs a command as the user of the processes.
unprivileged() { unshare --map-user=1000 --map-group=1000 "$@"; }

# The lab itself calls the remaining functions.

stop_all() { stop $(tac /srv/run/processes); }

require_running() {
	local name
	for name; do
		_is_running "$name" || _fail "$name" "has exited"
	done
}

_start() (
	_pid "$1" >/dev/null
	. "/srv/run/$1.env"
	if _is_running "$1"; then
		exit 0
	fi

	if [ "$PORT" != 0 ] && _is_listening; then
		echo "$1 cannot start, because port $PORT is in use. Each process must listen only on \$ADDRESS:" >&2
		ss --no-header --listening --tcp --numeric --processes "sport = $PORT" >&2
		exit 1
	fi

	rm -f "/srv/run/$1.pid"
	_supervisorctl start "$1" || _fail "$1" "did not start"
	_await "$1" test -s "/srv/run/$1.pid"

	if [ "$PORT" != 0 ]; then
		_await "$1" _is_listening
	fi
	if [ -n "${PROXY_ADDRESS:-}" ]; then
		_toxiproxy POST populate "[{\"name\": \"$1\", \"listen\": \"$PROXY_ADDRESS:$PORT\", \"upstream\": \"$ADDRESS:$PORT\"}]"
	fi
	_await "$1" timeout 60 bash -e "/srv/run/$1.ready"
)

# _await NAME COMMAND... repeats a command until it succeeds, while the process runs.
_await() {
	local name=$1 deadline=$((SECONDS + 900)) next_notice=$((SECONDS + 30))
	shift

	until "$@" >/dev/null 2>&1; do
		if [ -s "/srv/run/$name.pid" ]; then
			require_running "$name"
		fi

		if [ $SECONDS -ge $next_notice ]; then
			echo "Waiting for $name to become ready on $ADDRESS:$PORT." >&2
			next_notice=$((SECONDS + 60))
		fi

		[ $SECONDS -lt $deadline ] || _fail "$name" "is not ready after 15 minutes"
		sleep 0.5
	done
}

_fail() {
	echo "$1 $2. The end of its log:" >&2
	tail -n 20 "/srv/log/$1.log" | cut -c -300 >&2
	exit 1
}

_pid() {
	if [ ! -f "/srv/run/$1.env" ]; then
		echo "unknown process: $1" >&2
		return 1
	fi
	cat "/srv/run/$1.pid" 2>/dev/null || echo none
}

_is_running() { [ -d "/proc/$(_pid "$1")" ]; }

_is_listening() { (: <>"/dev/tcp/$ADDRESS/$PORT") 2>/dev/null; }

# Children can leave their process group, but they remain in the UTS namespace.
_signal_all() {
	require_running "$1"
	pkill "-$2" --ns "$(_pid "$1")" --nslist uts
}

# Without its proxy, a stopped process refuses connections instead of closing them.
_close_proxy() { _toxiproxy DELETE "proxies/$1" 2>/dev/null || true; }

_toxiproxy() { _quietly curl --silent --show-error --fail-with-body --max-time 60 -X "$1" -d "${3:-}" "http://toxiproxy:8474/$2"; }

_supervisorctl() { _quietly /srv/tools/bin/python -I /srv/tools/bin/supervisorctl -c /srv/lab/supervisord.conf "$@"; }

# _quietly COMMAND... prints the output of a command only if it fails.
_quietly() {
	local output
	if ! output=$("$@" 2>&1); then
		echo "$output" >&2
		return 1
	fi
}

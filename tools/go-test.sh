#!/bin/sh
# Usage: [RACE=1] tools/go-test.sh unit|integration|race
#
# Runs one suite in every Go module and prints "go test -json" events for gotestsum. The integration
# suite is the tests named TestIntegration*; the unit suite is all others. The race suite is the short
# unit tests of the packages that synchronize goroutines, under the race detector. Called by the Makefile.
set -u
cd "$(dirname "$0")/.." || exit

suite=${1:-}
case $suite in
unit) flags='-skip ^TestIntegration -timeout 20m' ;;
integration) flags='-run ^TestIntegration -timeout 25m' ;;
race) flags='-skip ^TestIntegration -timeout 20m -short' RACE=1 ;;
*) echo "usage: $0 unit|integration|race" >&2; exit 2 ;;
esac
if [ "${RACE:-}" = 1 ]; then
	export CGO_ENABLED=1
	flags="$flags -race"
fi

# run MODULE [FLAG...]
run() (
	module=$1
	cd "$module" || exit
	shift
	packages=$(go list ./...) || exit
	if [ "$suite" = integration ]; then
		# Linking test binaries is slow, so leave out packages without integration tests.
		all=$(go list -f '{{.ImportPath}} {{.Dir}}' ./...) || exit
		packages=$(echo "$all" | while read -r package dir; do
			grep -qs '^func TestIntegration' "$dir"/*_test.go && echo "$package"
		done)
	elif [ "$suite" = race ]; then
		# The tests of the CLI and of the demo take minutes, and those of the services cover the same code.
		all=$(go list -f '{{.ImportPath}} {{.Dir}} {{.Imports}}' ./...) || exit
		packages=$(echo "$all" | grep -E '[[ ](golang.org/x/)?sync[]/ ]' | while read -r package dir _; do
			grep -qsE '^[[:space:]]*go |\.Go\(' "$dir"/*.go && echo "$package"
		done | grep -vE '/(services/sampling|cmd/triflow|demo/shop)$')
	fi
	if [ -n "${only:-}" ]; then
		packages=$(echo "$packages" | $only "$timed")
	fi
	[ -n "$packages" ] || exit 0
	# "make lint" runs vet. Results are not cached, because tests depend on external programs.
	# GOGC saves CPU time in the compiler. In the workspace, the test module reuses the packages that
	# were compiled for the binary. These settings must not reach the tests.
	[ "$module" != test ] || export GOWORK="${PWD%/*}/go.work"
	GOGC=off GOMEMLIMIT=1GiB go test -exec 'env -u GOGC -u GOMEMLIMIT GOWORK=off' -json -vet=off -count=1 $flags "$@" $packages
)

status=0
run sdk || status=1
run tools/image || status=1
# Many parallel tests mostly wait, so run more of them than a small machine has cores.
run . -parallel 8 || status=1
# The race detector is so slow that Raft leaders lose their leases if other packages run beside them.
if [ "$suite" = race ]; then
	go test -json -vet=off -count=1 $flags -parallel 4 ./services/sampling || status=1
fi
# The packages that measure latency or wait for elections run one at a time, and so do the scenarios, which use all cores.
if [ "$suite" != race ]; then
	timed='/test/(system|chaos|consensus|soak|harness/testbed|simulation$)'
	(only='grep -vE' && run test -parallel 5) || status=1
	(only='grep -E' && run test -p 1 -parallel 5) || status=1
fi
exit $status

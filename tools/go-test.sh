#!/bin/sh
# Usage: [RACE=1] tools/go-test.sh unit|integration|race
#
# Runs one suite in every Go module and prints "go test -json" events for gotestsum. The integration
# suite is the tests named TestIntegration*; the unit suite is all others. The race suite is the short
# unit tests of packages that use synchronization, under the race detector. Called by the Makefile.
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
	cd "$1" || exit
	shift
	packages=./...
	if [ "$suite" = integration ]; then
		# Linking test binaries is slow, so leave out packages without integration tests.
		all=$(go list -f '{{.ImportPath}} {{.Dir}}' ./...) || exit
		packages=$(echo "$all" | while read -r package dir; do
			grep -qs '^func TestIntegration' "$dir"/*_test.go && echo "$package"
		done)
	elif [ "$suite" = race ]; then
		all=$(go list -f '{{.ImportPath}} {{.Imports}}' ./...) || exit
		packages=$(echo "$all" | grep -E '[[ ](golang.org/x/)?sync[]/ ]' | cut -d ' ' -f 1 | grep -v '/services/sampling$')
	fi
	[ -n "$packages" ] || exit 0
	# "make lint" runs vet. Results are not cached, because tests depend on external programs.
	go test -json -vet=off -count=1 $flags "$@" $packages
)

status=0
run sdk || status=1
# Many parallel tests mostly wait, so run more of them than a small machine has cores.
run . -parallel 8 || status=1
# The race detector is so slow that Raft leaders lose their leases if other packages run beside them.
if [ "$suite" = race ]; then
	go test -json -vet=off -count=1 $flags -parallel 4 ./services/sampling || status=1
fi
# One package at a time: CPU spikes from other tests would be detected as incidents in the demo shop.
[ "$suite" = race ] || run test -p 1 -parallel 5 || status=1
exit $status

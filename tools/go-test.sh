#!/bin/sh
# Usage: [RACE=1] tools/go-test.sh unit|integration
#
# Runs one suite in every Go module and prints "go test -json" events for gotestsum. The integration
# suite is the tests named TestIntegration*; the unit suite is all others. Called by the Makefile.
set -u
cd "$(dirname "$0")/.." || exit

suite=${1:-}
case $suite in
unit) flags='-skip ^TestIntegration -timeout 20m' ;;
integration) flags='-run ^TestIntegration -timeout 25m' ;;
*) echo "usage: $0 unit|integration" >&2; exit 2 ;;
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
		[ -n "$packages" ] || exit 0
	fi
	# "make lint" runs vet. Results are not cached, because tests depend on external programs.
	go test -json -vet=off -count=1 $flags "$@" $packages
)

status=0
run sdk || status=1
# Many parallel tests mostly wait, so run more of them than a small machine has cores.
run . -parallel 8 || status=1
# One package at a time: CPU spikes from other tests would be detected as incidents in the demo shop.
run test -p 1 -parallel 5 || status=1
exit $status

#!/bin/sh
# Usage: [RACE=1] tools/go-test.sh SUITE [PACKAGE...]
#
# Runs one suite and prints "go test -json" events for gotestsum. Called by the Makefile.
#
#   unit         the packages that do not run the binary, without TestIntegration*, and the smoke tests
#   system       the packages that run the binary, without TestIntegration*, and the safety tests
#   integration  the other tests named TestIntegration*, of all packages or of the given packages
#   race         the short unit tests of the packages that start goroutines, under the race detector
#
# The tests are built like those of a plain "go test", so that both share the build cache.
set -u
cd "$(dirname "$0")/.." || exit

workspace='./... ./sdk/... ./test/...'
# One incident, one crash and one failover, with real processes on the real clock.
smoke='^Test(EndToEndFromSDKToIncident|CrashLosesNoAcknowledgedSpan|DecisionsSurviveLeaderCrash)$'
# A change of diagnosis can break these integration tests, so they belong to the system suite.
safety='^TestIntegration(NoOutputHasCredentials|RollbackThatWorsensIsUndone|KubernetesRollbackFromOTLP|FailoversSendTheLiveMessages)$'
runs_binary='program\.(Build|RunTests)\('
race=
[ "${RACE:-}" != 1 ] || race=-race
status=0

# "make lint" runs vet. Many parallel tests mostly wait, so more of them run than a small machine has cores.
go_test() {
	${nice:-} go test -json -vet=off -timeout 45m -parallel 8 $race "$@" || status=1
}

# compile fills the build cache with a fifth less CPU time than "go test", which must not pass these
# settings to the tests. "go test" reports any errors.
compile() {
	GOGC=off GOMEMLIMIT=1GiB go build $race "$@" 2>/dev/null
}

# packages_with PATTERN FILES PACKAGE... prints the packages in which one of the files matches.
packages_with() {
	pattern=$1 files=$2
	shift 2
	all=$(go list -f '{{.ImportPath}} {{.Dir}}' "$@") || return

	echo "$all" | while read -r package dir; do
		if grep -qsE "$pattern" "$dir"/$files; then
			echo "$package"
		fi
	done
}

# require_tests COUNT PATTERN DIRECTORY... exits if a test was renamed, which "go test -run" would not notice.
require_tests() {
	count=$1 pattern=$2
	shift 2

	if [ "$(grep -rhoE --include='*_test.go' '^func Test[[:alnum:]]+' "$@" | cut -c6- | grep -cE "$pattern")" != "$count" ]; then
		echo "$pattern must match $count tests" >&2
		exit 2
	fi
}

unit() {
	require_tests 3 "$smoke" test/system
	compile $workspace

	# Go caches a result until the code or the files of the test change. It cannot see that a test
	# runs the go command.
	uncached=$(packages_with 'exec\.Command(Context)?\(.*"go"' '*_test.go' $workspace) || exit
	system=$(packages_with "$runs_binary" '*_test.go' ./test/...) || exit
	cached=$(go list $workspace | grep -vxF -e "$uncached" -e "$system")

	# The smoke tests mostly wait, so the other tests run meanwhile at a lower priority.
	events=$(mktemp)
	trap 'rm -f "$events"' EXIT
	(go_test -count=1 -run "$smoke" ./test/system; exit $status) >"$events" &

	nice='nice -n 15'
	go_test -skip '^TestIntegration' -p $(($(getconf _NPROCESSORS_ONLN) + 1)) $cached
	go_test -skip '^TestIntegration' -count=1 $uncached
	go_test -tags web ./gateway/web
	(cd tools/image && export GOWORK=off && go_test ./... && exit $status) || status=1

	wait $! || status=1
	cat "$events"
}

system() {
	require_tests 4 "$safety" test/system services/diagnosis

	long=$(grep -ohE 'TestIntegration[[:alnum:]]+' test/system/*_test.go | grep -vE "$safety" | paste -sd '|' -)
	go_test -count=1 -parallel 5 -skip "$long|$smoke" ./test/system
	go_test -count=1 -run "$safety" ./services/diagnosis

	others=$(packages_with "$runs_binary" '*_test.go' ./test/... | grep -v '/test/system$') || exit
	go_test -count=1 -skip '^TestIntegration' $others
}

integration() {
	# Linking test binaries is slow, so leave out packages without integration tests.
	packages=$(packages_with '^func TestIntegration' '*_test.go' ${*:-$workspace}) || exit
	if [ -z "$packages" ]; then
		echo "no integration tests in $*" >&2
		exit 2
	fi

	# The packages that measure latency or wait for elections run one at a time.
	timed='/test/(system|chaos|consensus|soak|lab)'

	if concurrent=$(echo "$packages" | grep -vE "$timed"); then
		go_test -count=1 -run '^TestIntegration' -skip "$safety" $concurrent
	fi
	if serial=$(echo "$packages" | grep -E "$timed"); then
		go_test -count=1 -run '^TestIntegration' -skip "$safety" -p 1 -parallel 5 $serial
	fi
}

race() {
	race=-race

	# The tests of the CLI and of the demo take minutes, and the tests of the services cover the same code.
	packages=$(packages_with '^[[:space:]]*go |\.Go\(' '*.go' ./... ./sdk/...) || exit
	packages=$(echo "$packages" | grep -vE '/(services/sampling|cmd/triflow|demo/shop)$')

	compile $packages
	go_test -skip '^TestIntegration' -short $packages

	# The race detector is so slow that Raft leaders lose their leases if other packages run beside them.
	go_test -skip '^TestIntegration' -short -parallel 4 ./services/sampling
}

case ${1:-} in
unit | system | integration | race) "$@" ;;
*) echo "usage: $0 unit|system|integration|race" >&2; exit 2 ;;
esac
exit $status

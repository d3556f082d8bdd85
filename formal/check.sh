#!/bin/sh
# Verifies each model property, then checks that it is not vacuous: Spin must find a violation
# when a mutation breaks the protocol. Takes about ten seconds.
set -eu
cd "$(dirname "$0")"
models=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# model NAME [MUTATION] compiles the verifier for a model.
model() {
	name=$1 mutation=${2:-}
	spin -a ${mutation:+-D"$mutation"} "$models/$name.pml" >spin.out || { cat spin.out; exit 1; }
	cc $(test -n "$mutation" || echo -O2) -w -DNFAIR=10 -o pan pan.c # mutants fail quickly without -O2
}

# search PROPERTY explores the state space. Liveness properties need weak fairness (-f).
search() {
	fair=
	case $1 in progress | termination) fair=-f ;; esac
	./pan -a $fair -m1000000 -N "$1" >pan.out 2>&1
	if grep -qE 'too small|out of memory|aborted' pan.out; then cat pan.out; exit 1; fi
}

holds() {
	search "$1"
	grep -q 'errors: 0' pan.out || { echo "$name: $1 does not hold"; cat pan.out; exit 1; }
	echo "$name: $1 holds in $(sed -n 's/^ *\([0-9.e+]*\) states, stored.*/\1/p' pan.out) states"
}

# fails MODEL MUTATION PROPERTY
fails() {
	model "$1" "$2"
	search "$3"
	grep -q 'errors: 1' pan.out || { echo "$1: $3 did not detect mutation $2"; exit 1; }
	echo "$1: $3 fails with $2, as expected"
}

model decision
for p in agreement durability keep_is_final progress; do holds $p; done
fails decision LAST_WINS agreement
fails decision LAST_WINS keep_is_final
fails decision DROP_WINS agreement
fails decision READ_STALE agreement
fails decision ACKNOWLEDGE_EARLY durability
fails decision DECIDE_EXPIRED durability
fails decision NO_RETRY progress

model trace
for p in at_most_once no_loss termination; do holds $p; done
fails trace ANY_ORDER at_most_once
fails trace WITHOUT_MARKERS at_most_once
fails trace ACKNOWLEDGE_EARLY no_loss
fails trace NO_RETRY termination

// Package arch enforces the repository's import rules in a test.
//
//	cmd ──► services, gateway, demo ──► proto/gen, pkg, internal
//
// Services communicate only through the protobuf API. Within a service, internal packages are
// layered and never import the service's root package. Algorithm packages perform no I/O, start no
// goroutines and receive time and randomness as arguments.
package arch

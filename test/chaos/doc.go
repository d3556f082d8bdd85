// Package chaos injects faults into a replicated cluster of real processes and checks the results
// through the public API. See docs/reliability.md.
//
// Each fault has its own tenant, so that its traces, logs, counts and incident can be checked
// separately while traffic continues. By default, a short sequence runs on the loopback interface.
// If TRIFLOW_TEST_CHAOS is set, it is a regular expression that selects faults from the full list by
// name. Each process then has its own network namespace, which requires root.
package chaos

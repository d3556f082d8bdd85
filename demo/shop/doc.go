// Package shop implements the demo application: an online shop of twelve services in one process
// that exports OTLP and has a control API that injects faults and restarts, scales or rolls back
// services.
//
//	users ─► storefront ─┬─► catalog ─┬─► search
//	                     │            └─► stock ─► stock-db
//	                     ├─► recommendation
//	                     ├─► cart ─► pricing
//	                     └─► checkout ─┬─► cart, pricing
//	                                   ├─► stock ─► stock-db
//	                                   ├─► payment ─► bank.example (not instrumented)
//	                                   └─▷ orders ─▷ shipping ─▷ parcels ─▷ mailer
//
// Solid arrows are HTTP requests over loopback. Open arrows are asynchronous messages on in-process
// queues. topology.go declares the behavior of each service.
//
// The package guarantees that:
//
//   - Each replica has its own resource and OpenTelemetry providers, propagates W3C trace context
//     and follows the semantic conventions. No global OpenTelemetry state is used.
//   - A fault changes only its target. Other services are affected through their calls, and the
//     telemetry does not reveal that the fault was injected.
//   - A fault is a property of a version, a process, the load or the environment. An operation fixes
//     it only by changing that property.
//   - Latencies come from a seeded source but elapse in real time, so runs have the same latency
//     distribution but not the same interleaving.
//   - While the OTLP endpoint is unreachable, the shop drops telemetry, logs once and keeps running.
//   - Run flushes telemetry for up to three seconds and leaks no goroutines, connections or listeners.
package shop

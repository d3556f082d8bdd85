// Package strategy computes the strategies served by Jaeger's remote sampling protocol.
//
// Settings extends Jaeger's strategies file with temporary boosts and with an adaptive budget
// shared by all services that have no explicit strategy.
//
// SDKs poll about once a minute, and most do not record a threshold on sampled traces. Adaptive
// therefore infers the original traffic from the received traces and the active probability, after
// waiting for that probability to reach the SDKs.
//
// The package does no I/O and reads no clock.
package strategy

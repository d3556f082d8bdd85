// Package system benchmarks "triflow all" and compares it with a Collector or another build.
package system

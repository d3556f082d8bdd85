// Package sampling benchmarks decision throughput, memory and failover of a sampling cluster.
package sampling

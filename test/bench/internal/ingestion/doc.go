// Package ingestion benchmarks the ingestion service by transport, batch size and durability.
package ingestion

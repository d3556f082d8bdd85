// Package assembly benchmarks throughput, memory and trace queries of the assembly service.
package assembly

// Package fault stores the findings of the fault detectors for the ListFaults API.
//
// Findings with the same class, kind, subject and signal are merged into one Fault with a count.
// The registry is bounded and evicts the least recently reported fault. Strings are truncated, so
// subjects that differ only beyond the limit are merged.
//
// The package does no I/O and takes the time as an argument. A Registry is safe for concurrent use.
package fault

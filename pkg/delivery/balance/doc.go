// Package balance implements health tracking, priority failover and load balancing.
//
// Endpoints are indexes into a list kept by the caller. Health tracks probe results, Candidates
// selects the usable endpoints with the best priority, and RoundRobin, LeastConnections or
// ConsistentHash picks one of them. Round limits the attempts between backoffs.
//
// The package performs no I/O and takes time as an argument. Only ConsistentHash, which is
// immutable, is safe for concurrent use.
package balance

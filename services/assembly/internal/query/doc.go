// Package query reads stored traces and merges them with the live traces and counters of all replicas.
package query

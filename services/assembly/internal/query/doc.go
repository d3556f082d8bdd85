// Package query reads traces and statistics from the local replica and merges them with those of
// its peers.
package query

// Package fanout calls the other assembly replicas concurrently and tracks which of them are
// missing from a response.
package fanout

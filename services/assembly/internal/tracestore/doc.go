// Package tracestore defines the storage interface for kept traces and its query types.
package tracestore

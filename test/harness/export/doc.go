// Package export sends pre-encoded OTLP requests over gRPC, including malformed ones that a
// protobuf encoder would not produce.
package export

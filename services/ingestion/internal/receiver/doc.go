// Package receiver serves OTLP/gRPC, OTLP/HTTP and Zipkin. Each request is authenticated, admitted,
// read, decompressed, validated and appended to a queue before it is acknowledged. The gRPC port
// also serves health and reflection, which need no token.
//
// Invalid items are rejected individually, as a partial success. Rejections of entire requests are
// listed in rejection.go. Both appear in the ledger, the sender statistics and, except for
// authentication and authorization failures, the tenant counters.
//
// # Memory
//
// Memory is reserved with the admission controller before it is allocated, both while reading and
// while decompressing, and is held until the response. The exceptions are:
//
//   - per-connection read and write buffers
//   - HTTP/2 data that no handler has read yet, up to one flow control window per stream; grpc.go
//     limits the number of gRPC streams awaiting admission, and how long a write may take
//   - the old copy of a growing buffer, at most MaxBytes
//   - growth while converting JSON to protobuf, at most MaxBytes (twice that for Zipkin)
package receiver

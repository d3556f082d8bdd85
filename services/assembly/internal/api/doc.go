// Package api implements the gRPC services of assembly. It validates requests, converts query
// results to protobuf and maps errors to status codes.
package api

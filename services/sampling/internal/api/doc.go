// Package api implements the gRPC services of sampling. It validates requests, forwards writes to the
// leader and maps errors to status codes. Reads of documents, policies and cluster status use local
// state, which may lag behind the leader.
package api

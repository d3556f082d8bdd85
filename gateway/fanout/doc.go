// Package fanout queries all ingestion instances and merges their responses.
//
// Conn implements grpc.ClientConnInterface, so the gateway treats one instance and many alike. With
// a single instance, and for methods that need no merging, it forwards the call unchanged.
//
// Pagination is stateless because the next page may be requested from another gateway. Senders and
// faults are ordered by last activity, which changes between pages, so the page token lists the
// rows already returned.
package fanout

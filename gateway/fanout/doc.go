// Package fanout queries all ingestion instances and merges their responses.
//
// Conn implements grpc.ClientConnInterface, so the gateway treats one instance and many alike. With
// a single instance, and for methods that need no merging, it forwards the call unchanged.
//
// Pagination is stateless because the next page may be requested from another gateway. Last
// activity changes between pages, so senders and faults are assigned to pages by key and ordered by
// last activity only within a page.
package fanout

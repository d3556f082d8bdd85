// Package senderstats tracks volume, rejections, lag and data quality per sender. A sender is a
// combination of signal, tenant, service, SDK, address and credential. For requests rejected before
// parsing, the service is unknown and the user agent replaces the SDK.
//
// Both kinds of sender are kept in bounded LRU tables. Client-supplied strings are truncated, so
// senders that differ only beyond the limit are merged.
//
// Quality has four dimensions. All but timeliness are cumulative, and unknown values are omitted.
//
//	completeness  received / (received + missing) sequence numbers
//	accuracy      1 − (invalid + implausible items) / items
//	timeliness    median lag of the last 1 to 2 minutes + mean delivery delay
//	consistency   1 − (duplicate + contradicted batches) / batches with sequence numbers
//
// Lag is the time from an item's timestamp to its arrival. For each resource in a request, one item
// is counted at the earliest time, one at the latest and the rest at the mean. The quantile error
// is therefore at most the spread within a request plus 1/16 of the value. Lags are clamped to
// between 131 µs and 9.8 h. Future timestamps count as zero lag, and as a fault from one second.
//
// The package does no I/O and takes the time as an argument. A Tracker is safe for concurrent use.
package senderstats

// Package pipeline filters, masks, transforms, aggregates and routes OTLP. docs/how-to/pipelines.md
// describes the configuration.
//
// Each item (a span, log record or data point) enters the first pipeline of its signal that matches
// it. Items that match no pipeline, or reach the end of one, go to DefaultDestination. A request is
// decoded only if its signal has a condition, statement, mask or aggregation.
//
// # Limits
//
// Load rejects routing cycles. At run time, the step, hop and time limits of the pipeline that first
// matched an item apply along its entire route. An item that exceeds a limit, or for which a function
// panics, is dropped if it could still reach a mask, so that secrets cannot leak. Otherwise it goes
// to DefaultDestination as it was before the stage. Both cases are counted.
//
// # Guarantees
//
// Valid input produces valid output. An unmodified request is forwarded byte for byte; any other
// loses its unknown fields. Items that take the same path keep their order. ItemCounts accounts for
// every item. Unless the timeout expires or a statement calls Now or UUID, the output depends only
// on the configuration, request and tenant, so replay after a crash produces the same items.
package pipeline

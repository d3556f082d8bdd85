// Package pipeline filters, masks, transforms, aggregates and routes encoded OTLP.
//
// Each item (a span, log record or data point) enters the first pipeline of its signal whose match
// condition is true. Items that match no pipeline, or reach the end of one, go to the destination
// "service". A condition that fails to evaluate, for example on a missing attribute, is false.
//
// # Configuration
//
//	pipelines:
//	  - name: tidy                # unique; 1 to 64 characters from a-z, 0-9 and -
//	    signal: traces            # traces, logs or metrics
//	    match: 'tenant != "x"'    # CEL, see package expr; 'false' accepts only routed items
//	    stages:                   # 1 to 64; match and when default to true
//	      - filter: {drop: 'item.name == "GET /healthz"'}  # or keep; on: item, events or links
//	      - mask:
//	          keys: ["*.password", token]  # exact keys, or globs with * and ?
//	          patterns: ['\b\d{16}\b']     # RE2; must not match "" or "***"
//	          action: redact               # replace with "***" (default), or drop
//	      - transform:            # operations run in the order shown
//	          on: item            # or resource, scope, events, links, metric
//	          when: 'attributes["x"] == 1'
//	          rename: {old: new}  # overwrites new
//	          delete: [x, "*.y"]
//	          keep: [x, "http.*"]
//	          merge: 'item.body.parseJSON()'           # map entries become attributes
//	          set: {env: '"prod"'}                     # expressions see the stage's input
//	          hash: {keys: [user.id], salt_env: SALT}  # HMAC-SHA-256; salt of 16 to 1024 bytes
//	          truncate: {bytes: 1024, keys: [db.*]}    # default: all keys
//	          fields: {name: 'item.name.lower()'}      # see expr.Fields
//	      - aggregate:            # metrics and logs only
//	          when: 'item.name == "requests"'
//	          window: 10s         # 100ms to 1m; default: one request
//	          drop: ["*.pod"]     # metrics: attributes to remove, or keep
//	          gauge: max          # metrics: last (default), min, max, mean or sum
//	          by: item.body       # logs: default is all content except timestamps and IDs
//	          count: log_count    # logs: name of the count attribute
//	      - route:                # must be last if it has no condition
//	          when: 'item.status == "error"'
//	          to: [backend, 'pipeline:errors', service]
//	    limits: {max_hops: 16, max_steps: 1000000, timeout: 1s}  # defaults; at most 64, 1e9 and 1m
//
// # Masking and transforms
//
// A mask covers log bodies and the attributes of items, events, links, exemplars, metrics, scopes
// and resources. A nested key also matches by its dotted path, such as user.password. Patterns apply
// to strings, bytes and integers. In span and event names, status messages and string bodies, only
// the matching text is replaced, whatever the action. Keys, tracestates, metric names and unknown
// fields are not searched.
//
// Hashing and truncation descend into arrays and maps. Transforms and filters update OTLP's dropped
// counts for the attributes, events and links they remove; masks do not.
//
// # Aggregation
//
// Aggregation is lossy. It merges items with identical resources and scopes into the first of them.
// Run handles one request, so the caller batches requests for the duration that Window returns.
//
// Data points merge if they have the same metric, remaining attributes and time, and for deltas the
// same start time; see package point. A reset of one cumulative series lowers the sum, which readers
// treat as a reset. Summaries, sums without a temporality and inconsistent histograms are not merged.
//
// Log records merge if they have the same grouping key and their times, or else observed times, fall
// in the same window. The result has a count, which includes earlier aggregation, and the first and
// last timestamps. A record without duplicates is unchanged.
//
// # Limits
//
// Load rejects routing cycles. At run time, the step, hop and time limits of the pipeline that first
// matched an item apply along its entire route. A step is one stage applied to one item, one
// expression node, one masked or transformed attribute, or 64 bytes processed. An item that exceeds
// a limit is dropped if it could still reach a mask or hash, so that secrets cannot leak. Otherwise
// it goes to "service" without further processing. Both cases are counted.
//
// # Guarantees
//
// Valid input produces valid output. Unedited items and unknown fields are preserved byte for byte,
// and each destination receives items in request order. ItemCounts accounts for every item. Unless
// the timeout expires, the output depends only on the configuration, request and tenant, so replay
// after a crash produces the same result.
package pipeline

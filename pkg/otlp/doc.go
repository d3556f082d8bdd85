// Package otlp reads, validates and writes OTLP without unmarshaling it. Telemetry stays encoded,
// and views record the offsets of items (spans and log records), resources and
// attributes.
//
//   - [Request] validates an incoming request, removes invalid items and repairs others.
//   - [Traces] and [Logs] index the items of a request. Package metricdata decodes metrics.
//   - [Writer] builds a request from items; [Join] and [Split] rebatch entire requests.
//   - [Transcode] converts OTLP/JSON to protobuf, and [AppendJSON] converts it back.
//
// Scanning takes linear time, does not allocate once its buffers have grown and limits recursion by
// MaxDepth. A view is valid while the scanned bytes are unchanged. The memory of a Request is
// bounded by MaxViolations and MaxSources. The output of [Request.Sanitized] is valid protobuf and
// passes another scan unchanged. Item order and unknown fields are preserved.
//
// Invalid input discards as little as possible. A link without IDs is removed, invalid UTF-8 is
// replaced, an invalid ID rejects its item, and an invalid resource, scope or metric rejects the
// items it contains. Only malformed protobuf or an exceeded request limit rejects the entire
// request.
//
// Decoding differs from protobuf in two cases that no encoder produces. A duplicate resource, scope
// or metric data field is rejected instead of merged. If a log body or attribute value occurs more
// than once, views expose only the last occurrence.
package otlp

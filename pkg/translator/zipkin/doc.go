// Package zipkin converts Zipkin v2 JSON, as posted to /api/v2/spans, to OTLP.
//
// Spans are mapped by the Zipkin translator of OpenTelemetry Collector contrib, which also moves
// tags such as host.name to the resource. This package adds lenient decoding with a memory limit,
// rejects invalid spans individually, and differs from the Collector where that loses data:
//
//   - Each span keeps its own resource tags and scope version.
//   - The shared and debug flags become the attributes zipkin.shared and zipkin.debug. The halves of
//     a shared span remain two spans with the same ID.
//   - otel.status_code is case-insensitive and takes precedence over the error tag. The error tag
//     provides the status message, and error=false is not an error.
//   - Annotations and otlp.link.* tags are kept verbatim, and tags are not renamed.
//   - A span without a timestamp or duration has no end time. The default kind is INTERNAL.
//   - Endpoints become peer.service and network.{local,peer}.{address,port}, preferring IPv4.
//
// The output is deterministic, so that retried spans are recognized as duplicates.
package zipkin

// Package sdk contains extensions to the OpenTelemetry Go tracing SDK that work with any OTLP
// backend. The code is in its subpackages:
//
//   - processor replaces the batch span processor. It never blocks the application, retries
//     connection failures, and numbers spans so that Triflow can count losses exactly.
//   - sampler replaces TraceIDRatioBased. It records the sampling probability in each trace and can
//     lower it under backpressure.
//   - degrade wraps an exporter and removes large values, events and links under backpressure.
//   - ring is the processor's lock-free queue, and pressure its backpressure signal.
//
// The only runtime dependency is the OpenTelemetry SDK. The packages are tested with the
// otlptracegrpc and otlptracehttp exporters.
package sdk

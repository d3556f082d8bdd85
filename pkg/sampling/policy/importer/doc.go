// Package importer converts other products' sampling configurations to a policy set, with a report
// on how each setting was handled. It supports the OpenTelemetry Collector's tail_sampling
// processor and versions 1 and 2 of Honeycomb Refinery's rules file.
//
// A translated setting is statistically equivalent to the original. For an approximated one, the
// report explains the difference. An unsupported, unknown or malformed setting fails the import,
// because the remaining policies would select different traces.
package importer

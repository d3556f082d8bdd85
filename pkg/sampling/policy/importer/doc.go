// Package importer converts the settings of the OpenTelemetry Collector's tail_sampling processor to
// a policy set, with a report on how each setting was handled. OTTL conditions are copied.
//
// A translated setting is statistically equivalent to the original. For an approximated one, the
// report explains the difference. An unsupported, unknown or malformed setting fails the import,
// because the remaining policies would select different traces.
package importer

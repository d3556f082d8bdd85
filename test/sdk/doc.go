// Package sdk tests Triflow's span processor with the official OTLP exporters against a running
// server. Every ended span must be accepted or counted as dropped, and the counts in the API must
// match those of the processor exactly.
package sdk

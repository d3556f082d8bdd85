// Package loadgen generates OTLP trace requests and sends them at a fixed or unlimited rate.
package loadgen

// Package forwarder exports kept traces to external OTLP backends through a WAL.
package forwarder

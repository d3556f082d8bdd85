// Package spanmetrics derives RED metrics and the service graph from all spans, before sampling,
// and publishes them for anomaly detection and PromQL.
package spanmetrics

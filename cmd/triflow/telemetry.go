package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
)

// selfMetrics is a meter provider with a Prometheus endpoint.
type selfMetrics struct {
	provider *sdkmetric.MeterProvider
	registry *prometheus.Registry
}

// newSelfMetrics returns the metrics of the named service, including Go runtime and process metrics.
func newSelfMetrics(service, version string) (*selfMetrics, error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	exporter, err := otelprom.New(otelprom.WithRegisterer(registry), otelprom.WithoutScopeInfo())
	if err != nil {
		return nil, fmt.Errorf("create Prometheus exporter: %w", err)
	}

	res := resource.NewSchemaless(semconv.ServiceName("triflow-"+service), semconv.ServiceVersion(version))
	return &selfMetrics{
		provider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter), sdkmetric.WithResource(res)),
		registry: registry,
	}, nil
}

// Meter returns the meter for a component.
func (m *selfMetrics) Meter(component string) metric.Meter {
	return m.provider.Meter("github.com/triflow/triflow/" + component)
}

// Handler serves the metrics in the Prometheus exposition format.
func (m *selfMetrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{EnableOpenMetrics: true})
}

// PublicHandler is like Handler, but omits the metrics that have a tenant label. They name tenants and
// their services.
func (m *selfMetrics) PublicHandler() http.Handler {
	gather := func() ([]*dto.MetricFamily, error) {
		families, err := m.registry.Gather()
		return slices.DeleteFunc(families, hasTenantLabel), err
	}
	return promhttp.HandlerFor(prometheus.GathererFunc(gather), promhttp.HandlerOpts{EnableOpenMetrics: true})
}

// hasTenantLabel reports whether the first metric of a family has a tenant label.
func hasTenantLabel(family *dto.MetricFamily) bool {
	for _, label := range family.GetMetric()[0].GetLabel() {
		if label.GetName() == "tenant" {
			return true
		}
	}
	return false
}

// Close shuts down the meter provider.
func (m *selfMetrics) Close(ctx context.Context) error {
	if err := m.provider.Shutdown(ctx); err != nil {
		return fmt.Errorf("close metrics: %w", err)
	}
	return nil
}

// newLogger returns a logger that writes to w. format is "text" or "json".
func newLogger(w io.Writer, level slog.Level, format string) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

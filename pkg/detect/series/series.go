// Package series describes the metric points that detection reads, and finds the entities that they are about.
//
// Times are in Unix milliseconds. Nothing in the package is safe for concurrent use.
package series

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// Series is an OTLP stream. It is immutable.
type Series struct {
	// ID is stable across restarts.
	ID         uint64
	Name       string
	Attributes map[string]string
	// Resource is the sender.
	Resource entity.Resource
	Meaning  *semantics.Meaning
	// IsBuiltIn is true if the built-in table defines the meaning.
	IsBuiltIn bool
	// HasStates is true if the metric has bad states, or a bad state may read it.
	HasStates bool
}

// Type says which fields of a Point are set.
type Type uint8

// The types of points.
const (
	// Gauge has only a Value.
	Gauge Type = iota
	// Counter has its increase in Count. Value is its rate per second, or its total if it has arrived as a gauge.
	Counter
	// Distribution has Count observations. Value is their mean.
	Distribution
)

// Point is the value of a series for the interval (Start, Time]. All numbers are finite.
type Point struct {
	*Series
	// Subject is set by Namer.Name.
	*Subject
	Type Type
	// Start is 0 for the first point of a gauge or a cumulative series. Count is then the total since an unknown time.
	Start, Time  int64
	Value, Count float64
	// P50 and P90 are the quantiles of a distribution. They equal the mean if they are unknown.
	P50, P90 float64
}

// Interval returns the time that the point covers, or 0 if that is unknown.
func (p *Point) Interval() time.Duration {
	if p.Start == 0 {
		return 0
	}

	return time.Duration(p.Time-p.Start) * time.Millisecond
}

// String returns the name and the attributes in the syntax of PromQL.
func (s *Series) String() string {
	var labels []string
	for _, key := range slices.Sorted(maps.Keys(s.Attributes)) {
		labels = append(labels, fmt.Sprintf("%s=%q", key, s.Attributes[key]))
	}

	if len(labels) == 0 {
		return s.Name
	}

	return s.Name + "{" + strings.Join(labels, ", ") + "}"
}

// Attribute returns the first known value among some keys, in the spelling of OpenTelemetry or of Prometheus.
func (s *Series) Attribute(keys ...string) string {
	for _, key := range keys {
		if value := cmp.Or(s.Attributes[key], s.Attributes[semantics.Normalize(key)]); value != "" && value != "unknown" {
			return value
		}
	}

	return ""
}

// Need says for which senders detection reads a metric.
type Need uint8

// The needs, in increasing order.
const (
	// Unneeded metrics are not read.
	Unneeded Need = iota
	// WithoutSpans metrics show only harm that spans show better.
	WithoutSpans
	Always
)

// NeedOf returns the need for a metric that defines no bad state.
func NeedOf(m *semantics.Meaning, isDistribution bool) Need {
	if m.Indirect {
		return Unneeded
	}

	switch m.Class {
	case semantics.Lag, semantics.Memory:
		// These grow before any request shows harm.
		return Always
	case semantics.Latency, semantics.Traffic:
		// These may count failures that spans lack.
		if !m.Client && (isDistribution || m.Class == semantics.Traffic) {
			return Always
		}

		return WithoutSpans
	case semantics.Errors, semantics.Availability, semantics.CPU:
		return WithoutSpans
	default:
		return Unneeded
	}
}

package strategy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"
)

const (
	probabilistic = "probabilistic"
	rateLimiting  = "ratelimiting"

	// defaultRatio is Jaeger's default sampling probability.
	defaultRatio = 0.001
)

// Settings is the remote sampling configuration. It is immutable after parsing.
type Settings struct {
	Default  ServiceRule   `json:"default_strategy"`
	Services []ServiceRule `json:"service_strategies"`
	Adaptive *Budget       `json:"adaptive"`
	Boosts   []Boost       `json:"boosts"`
}

// Rule is a sampling strategy. The zero value selects Jaeger's default.
type Rule struct {
	// Type is probabilistic or ratelimiting.
	Type string `json:"type"`
	// Param is a probability between 0 and 1, or a per-process limit in traces per second.
	Param float64 `json:"param"`
}

// ServiceRule is the strategy of a service, with optional per-operation overrides.
type ServiceRule struct {
	Service string `json:"service"`
	Rule
	Operations []OperationRule `json:"operation_strategies"`
}

// OperationRule is the strategy of an operation. It must be probabilistic.
type OperationRule struct {
	Operation string `json:"operation"`
	Rule
}

// Budget is the combined trace rate of all services without an explicit strategy.
type Budget struct {
	// TracesPerSecond must be positive.
	TracesPerSecond float64 `json:"traces_per_second"`
	// MinTracesPerSecond is reserved for each operation. It must not be negative.
	MinTracesPerSecond float64 `json:"min_traces_per_second"`
}

// Boost temporarily raises the sampling probability of a service or operation.
type Boost struct {
	Service string `json:"service"`
	// Operation is empty to boost all operations.
	Operation string `json:"operation"`
	// Probability is in (0, 1]. A boost never lowers a probability.
	Probability float64 `json:"probability"`
	// Until is the expiry time.
	Until time.Time `json:"until"`
}

// DefaultSettings returns settings that sample every trace.
func DefaultSettings() *Settings {
	return &Settings{Default: ServiceRule{Rule: Rule{probabilistic, 1}}}
}

// Parse decodes and validates JSON settings. The error has one line per invalid field.
func Parse(text []byte) (*Settings, error) {
	s := &Settings{}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(s); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one JSON value")
	}
	var errs violations
	s.Default.normalize(&errs, "default_strategy")

	named := map[string]bool{}
	for i := range s.Services {
		r, path := &s.Services[i], fmt.Sprintf("service_strategies[%d]", i)
		errs.check(r.Service != "" && !named[r.Service], "%s.service must be non-empty and unique, got %q", path, r.Service)
		named[r.Service] = true
		r.normalize(&errs, path)
	}
	if b := s.Adaptive; b != nil {
		errs.check(b.TracesPerSecond > 0, "adaptive.traces_per_second must be positive, got %v", b.TracesPerSecond)
		errs.check(b.MinTracesPerSecond >= 0, "adaptive.min_traces_per_second must not be negative, got %v", b.MinTracesPerSecond)
	}

	for i, b := range s.Boosts {
		errs.check(b.Service != "", "boosts[%d].service is required", i)
		errs.check(b.Probability > 0 && b.Probability <= 1, "boosts[%d].probability must be greater than 0 and at most 1, got %v", i, b.Probability)
		errs.check(!b.Until.IsZero(), "boosts[%d].until is required", i)
	}
	return s, errors.Join(errs...)
}

type violations []error

func (v *violations) check(ok bool, format string, args ...any) {
	if !ok {
		*v = append(*v, fmt.Errorf(format, args...))
	}
}

func (r *ServiceRule) normalize(errs *violations, path string) {
	r.Rule.normalize(errs, path)

	named := map[string]bool{}
	for i := range r.Operations {
		o, path := &r.Operations[i], fmt.Sprintf("%s.operation_strategies[%d]", path, i)
		errs.check(o.Operation != "" && !named[o.Operation], "%s.operation must be non-empty and unique, got %q", path, o.Operation)
		named[o.Operation] = true
		o.Rule.normalize(errs, path)
		errs.check(o.Type != rateLimiting, "%s.type must be %s, got %q", path, probabilistic, o.Type)
	}
}

func (r *Rule) normalize(errs *violations, path string) {
	switch {
	case *r == Rule{}:
		*r = Rule{probabilistic, defaultRatio}
	case r.Type == probabilistic:
		errs.check(r.Param >= 0 && r.Param <= 1, "%s.param must be between 0 and 1, got %v", path, r.Param)
	case r.Type == rateLimiting:
		errs.check(r.Param >= 0 && r.Param <= math.MaxInt32 && r.Param == math.Trunc(r.Param), "%s.param must be an integer between 0 and %d, got %v", path, math.MaxInt32, r.Param)
	default:
		errs.check(false, "%s.type must be %s or %s, got %q", path, probabilistic, rateLimiting, r.Type)
	}
}

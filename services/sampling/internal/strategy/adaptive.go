package strategy

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/sampling/budget"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// propagationDelay is the time for SDKs to poll new probabilities and for nodes to report the
	// effect.
	propagationDelay = 75 * time.Second
	// minObservation is the minimum measurement time after propagationDelay before the next update.
	minObservation = time.Minute
	// serviceTTL is how long a service is tracked after its last trace.
	serviceTTL = time.Hour
	// minProbability is the lowest probability served, as in Jaeger.
	minProbability = 1e-5
	// minAdjustment is the ratio of adjusted to received traces above which SDKs are assumed to
	// record thresholds.
	minAdjustment = 1.01
)

// Adaptive divides a trace budget among services and operations using package budget. It is not
// safe for concurrent use.
type Adaptive struct {
	settings   *Settings
	controller *budget.Controller // nil until the initial thresholds have propagated
	active     budget.Thresholds
	since      time.Time            // last change of the served strategies
	services   map[string]time.Time // last seen time
}

// NewAdaptive resumes from the active thresholds.
func NewAdaptive(active budget.Thresholds, now time.Time) *Adaptive {
	a := &Adaptive{settings: DefaultSettings(), services: map[string]time.Time{}}
	a.SetActive(active, now)
	return a
}

// SetActive records the thresholds served from now on.
func (a *Adaptive) SetActive(t budget.Thresholds, now time.Time) {
	a.active, a.since = maps.Clone(t), now
	if a.active == nil {
		a.active = budget.Thresholds{}
	}

	a.active[budget.Key{}] = a.settings.defaultThreshold()
	if a.controller != nil {
		a.controller.SetActive(a.active, now)
	}
}

// SetSettings updates the configuration. Changes are detected by pointer comparison.
func (a *Adaptive) SetSettings(s *Settings, now time.Time) {
	if s != a.settings {
		a.settings, a.since = s, now
		a.active[budget.Key{}] = s.defaultThreshold()
	}

	for _, b := range s.Boosts {
		if !now.Before(b.Until) && b.Until.After(a.since) {
			a.since = b.Until
		}
	}
}

// Add records the root counts of a report, whose Traffic is ignored. The counts are also ignored
// while a change is still propagating.
func (a *Adaptive) Add(r budget.Report, roots []*samplingv1.RootTraffic, now time.Time) {
	propagated := now.Sub(a.since) >= propagationDelay+r.Period
	switch {
	case a.settings.Adaptive == nil:
		return
	case a.controller == nil && !propagated:
		return
	case a.controller == nil:
		a.controller = budget.NewController(a.active, now)
	case !propagated:
		a.controller.Repeat(r, now)
		return
	}

	r.Traffic = nil
	for _, root := range roots {
		received := float64(root.GetTraces())
		if _, explicit := a.settings.rule(root.GetService()); explicit || root.GetService() == "" || received == 0 {
			continue
		}

		k := budget.Key{Policy: root.GetService(), Key: root.GetOperation()}
		estimated := root.GetAdjusted()
		if estimated < minAdjustment*received {
			estimated = received / a.probability(k, now)
		}

		r.Traffic = append(r.Traffic, budget.Traffic{Key: k, Amount: budget.Amount{Traces: estimated}, Seen: received})
		a.services[root.GetService()] = now
	}
	a.controller.Add(r, now)
}

// probability returns the effective sampling probability of an operation, including boosts.
func (a *Adaptive) probability(k budget.Key, now time.Time) float64 {
	p := max(minProbability, a.active.Lookup(k).Probability())
	for _, b := range a.settings.Boosts {
		matchesOperation := b.Operation == "" || b.Operation == k.Key
		if b.Service == k.Policy && matchesOperation && now.Before(b.Until) {
			p = max(p, b.Probability)
		}
	}
	return p
}

// Step returns new thresholds keyed by service and operation, or nil if no update is due. Call it
// about once per second.
func (a *Adaptive) Step(now time.Time) budget.Thresholds {
	limit := a.settings.Adaptive
	if a.controller == nil || limit == nil {
		return nil
	}
	maps.DeleteFunc(a.services, func(_ string, last time.Time) bool { return now.Sub(last) > serviceTTL })

	b := budget.Budget{Target: limit.TracesPerSecond, MinPerKey: limit.MinTracesPerSecond}
	for _, service := range slices.Sorted(maps.Keys(a.services)) {
		b.Policies = append(b.Policies, budget.Policy{Name: service, Weight: 1})
	}

	next := a.controller.Step([]budget.Budget{b}, now)
	if next == nil || now.Sub(a.since) < propagationDelay+minObservation {
		return nil
	}
	delete(next, budget.Key{})
	return next
}

// ToProbabilities converts thresholds for use with Settings.For.
func ToProbabilities(t budget.Thresholds) Probabilities {
	probabilities := Probabilities{}
	for k, v := range t {
		if probabilities[k.Policy] == nil {
			probabilities[k.Policy] = map[string]float64{}
		}

		probabilities[k.Policy][k.Key] = max(minProbability, v.Probability())
	}
	return probabilities
}

// Package breakdown localizes anomalies. It splits the anomalous measure by attributes, takes the
// period before the anomaly as the forecast, and searches the result with pkg/anomaly/localize.
// It does no work until it is queried.
package breakdown

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/localize"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

const maxConcurrent = 2

// unavailableError is the reason why an anomaly has no breakdown.
type unavailableError string

func (e unavailableError) Error() string { return string(e) }

const (
	errUnsupported  unavailableError = "this type of anomaly has no breakdown by attributes"
	errNoHistory    unavailableError = "the points before the anomaly are not available"
	errNoRequests   unavailableError = "the service has no server or consumer spans in this period"
	errNoAttributes unavailableError = "no attribute has more than one value"
)

// Localizer is safe for concurrent use. It serves two calls at a time, and further calls wait.
type Localizer struct {
	store   *metricstore.Store
	monitor *monitor.Monitor
	slots   chan struct{}
}

// New returns a Localizer that reads from the given sources.
func New(store *metricstore.Store, m *monitor.Monitor) *Localizer {
	return &Localizer{store, m, make(chan struct{}, maxConcurrent)}
}

// measure is a quantity and its alternative divisions into groups.
type measure struct {
	name, unit string
	tables     []table
}

// Localize breaks down an anomaly of the tenant in ctx. Missing or unsuitable data is reported in
// the response. Errors come from ctx or the metric store.
func (l *Localizer) Localize(ctx context.Context, a *anomalyv1.Anomaly) (*anomalyv1.LocalizeAnomalyResponse, error) {
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	m, err := l.read(ctx, a)
	out := &anomalyv1.LocalizeAnomalyResponse{Measure: m.name, Unit: m.unit}
	if err == nil {
		out.Breakdowns, err = search(m.tables, a)
	}
	if reason := unavailableError(""); errors.As(err, &reason) {
		out.UnavailableReason = err.Error()
	} else if err != nil {
		return nil, fmt.Errorf("localize anomaly %s: %w", a.GetId(), err)
	}
	return out, nil
}

func (l *Localizer) read(ctx context.Context, a *anomalyv1.Anomaly) (m measure, err error) {
	series, unit := a.GetSeries(), a.GetUnit()
	if top := a.GetContributions(); len(top) > 0 {
		series, unit = top[0].GetSeries(), top[0].GetUnit()
	}
	if q, ok := spanQuantity(series.GetName()); ok {
		return l.readSpans(ctx, a, q)
	}
	if derive.IsReserved(series.GetName()) || a.GetKind() == anomalyv1.AnomalyKind_ANOMALY_KIND_ABSENCE {
		return measure{name: series.GetName(), unit: unit}, errUnsupported
	}

	t, err := l.readStreams(ctx, a, series)
	return measure{series.GetName(), unit, []table{t}}, err
}

// search localizes each table, except those whose attributes are all in another one. Breakdowns
// with causes come first.
func search(tables []table, a *anomalyv1.Anomaly) (out []*anomalyv1.Breakdown, err error) {
	for _, t := range tables {
		attributes := t.attributes()
		if len(attributes) == 0 || isCovered(attributes, out) {
			continue
		}

		r, err := localize.Find(t.leaves(attributes))
		if err != nil {
			return nil, unavailableError(err.Error())
		}
		if r.Outcome == localize.Localized && !t.explainsAny(r.Causes, a) {
			r.Outcome = localize.Inconclusive
			r.Causes = nil
		}

		out = slices.DeleteFunc(out, func(b *anomalyv1.Breakdown) bool { return isSubset(b.GetAttributes(), attributes) })
		out = append(out, r.Breakdown(attributes))
	}
	if len(out) == 0 {
		return nil, errNoAttributes
	}

	slices.SortStableFunc(out, compareBreakdowns)
	return out, nil
}

// compareBreakdowns orders breakdowns with causes before those without.
func compareBreakdowns(a, b *anomalyv1.Breakdown) int {
	return min(1, len(b.GetCauses())) - min(1, len(a.GetCauses()))
}

// explainsAny reports whether any of the causes explains the direction of an anomaly.
func (t table) explainsAny(causes []localize.Cause, a *anomalyv1.Anomaly) bool {
	for _, c := range causes {
		if t.explains(c, a.GetDirection()) {
			return true
		}
	}
	return false
}

// isCovered reports whether one of the breakdowns has all the attributes.
func isCovered(attributes []string, breakdowns []*anomalyv1.Breakdown) bool {
	for _, b := range breakdowns {
		if isSubset(attributes, b.GetAttributes()) {
			return true
		}
	}
	return false
}

func isSubset(part, whole []string) bool {
	for _, s := range part {
		if !slices.Contains(whole, s) {
			return false
		}
	}
	return true
}

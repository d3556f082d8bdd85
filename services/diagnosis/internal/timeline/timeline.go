// Package timeline reconstructs what was known about anomalies at each event time. It reads no clock
// and does no I/O.
package timeline

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
)

// Timeline holds the anomalies of one tenant. Its methods take times on the tenant's clock, from
// which the clock of a sender may differ by a skew. It is immutable.
type Timeline struct {
	anomalies map[string]*anomalyv1.Anomaly
	skews     map[string]time.Duration
	members   []group.Anomaly // in their latest state, ordered by detection
}

// New returns a timeline. skews and lags are results of Skews and Lags.
func New(anomalies []*anomalyv1.Anomaly, skews, lags map[string]time.Duration) *Timeline {
	t := &Timeline{anomalies: make(map[string]*anomalyv1.Anomaly, len(anomalies)), skews: skews}
	for _, a := range anomalies {
		t.anomalies[a.GetId()] = a
		m := newMember(a, skews[a.GetId()])
		m.Lag = lags[m.ID]
		t.members = append(t.members, m)
	}
	slices.SortFunc(t.members, func(a, b group.Anomaly) int { return cmp.Or(a.Detected.Compare(b.Detected), cmp.Compare(a.ID, b.ID)) })
	return t
}

// Skews estimates, by anomaly ID, how far the clock of its sender is ahead. An anomaly has a skew if
// it was detected after processed and starts after now. Estimates in known are kept.
func Skews(anomalies []*anomalyv1.Anomaly, known map[string]time.Duration, processed, now time.Time) map[string]time.Duration {
	ahead := func(a *anomalyv1.Anomaly) time.Duration {
		return a.GetLastTime().AsTime().Sub(now).Truncate(eventtime.Step)
	}
	byService, skews := map[string]time.Duration{}, map[string]time.Duration{}
	for _, a := range anomalies {
		byService[a.GetServiceId()] = max(byService[a.GetServiceId()], ahead(a))
	}
	for _, a := range anomalies {
		if skew, ok := known[a.GetId()]; ok {
			skews[a.GetId()] = skew
		} else if ahead(a) > 0 && a.GetStartTime().AsTime().After(now) && a.GetDetectTime().AsTime().After(processed) {
			skews[a.GetId()] = byService[a.GetServiceId()]
		}
	}
	return skews
}

// Lags returns, by ID, how far each open anomaly was behind the watermark when it was first seen.
// Values in known are kept. Up to a minute counts as zero, because sparse series lag that much.
func Lags(anomalies []*anomalyv1.Anomaly, known map[string]time.Duration, watermark time.Time) map[string]time.Duration {
	lags := map[string]time.Duration{}
	for _, a := range anomalies {
		if lag, ok := known[a.GetId()]; ok {
			lags[a.GetId()] = lag
		} else if a.GetEndTime() == nil {
			if lag = watermark.Sub(a.GetLastTime().AsTime()); lag <= time.Minute {
				lag = 0
			}
			lags[a.GetId()] = min(lag, eventtime.MaxLateness)
		}
	}
	return lags
}

// Steps returns from, until and the times between them at which the grouping can change, in order.
// Stepping a group.Tracker through them is equivalent to stepping it through every window.
func (t *Timeline) Steps(rules group.Rules, from, until time.Time) []time.Time {
	steps := []time.Time{from, until}
	for _, m := range t.members {
		a, skew := t.anomalies[m.ID], t.skews[m.ID]
		steps = append(steps, m.Detected)
		if !rules.IsSymptom(&m) {
			continue
		}
		steps = append(steps, m.Start.Add(rules.SingleDuration))
		for _, p := range a.GetPeaks() {
			steps = append(steps, p.GetTime().AsTime().Add(-skew))
		}
		if !m.End.IsZero() {
			steps = append(steps, a.GetEndDetectTime().AsTime().Add(-skew), m.End.Add(rules.ResolveTimeout))
		}
	}
	steps = slices.DeleteFunc(steps, func(at time.Time) bool { return at.Before(from) || at.After(until) })
	slices.SortFunc(steps, time.Time.Compare)
	return slices.CompactFunc(steps, time.Time.Equal)
}

// Members returns the anomalies as they were known at the given time, without those whose end was
// known before from.
func (t *Timeline) Members(from, at time.Time) (out []group.Anomaly) {
	for _, m := range t.members {
		if m.Detected.After(at) {
			break
		}
		a, skew := t.anomalies[m.ID], t.skews[m.ID]
		if !m.End.IsZero() && a.GetEndDetectTime().AsTime().Before(from.Add(skew)) {
			continue
		}
		if !hasEnded(a, at.Add(skew)) {
			m.End = time.Time{}
		}
		if m.Last.After(at) {
			m.Last = at
		}
		if p := peak(a, at.Add(skew)); p != nil {
			m.Score = p.GetScore()
		}
		out = append(out, m)
	}
	return out
}

// Latest returns the anomaly with the given ID, or nil. The caller must not modify it.
func (t *Timeline) Latest(id string) *anomalyv1.Anomaly { return t.anomalies[id] }

// Skew returns how far the timestamps of an anomaly are ahead of the tenant's clock.
func (t *Timeline) Skew(id string) time.Duration { return t.skews[id] }

// AsOf returns a copy of an anomaly as it was known at the given time, without its peaks. It returns
// nil if the ID is unknown.
func (t *Timeline) AsOf(id string, at time.Time) *anomalyv1.Anomaly {
	if t.anomalies[id] == nil {
		return nil
	}
	a, at := proto.CloneOf(t.anomalies[id]), at.Add(t.skews[id])
	if !hasEnded(a, at) {
		a.EndTime, a.EndDetectTime = nil, nil
	}
	if a.GetLastTime().AsTime().After(at) {
		a.LastTime = timestamppb.New(at)
	}
	if p := peak(a, at); p != nil {
		a.Score, a.Value, a.Confidence, a.Expected, a.Scale = p.GetScore(), p.GetValue(), p.GetConfidence(), p.GetExpected(), p.GetScale()
	}
	a.Peaks = nil
	return a
}

func hasEnded(a *anomalyv1.Anomaly, at time.Time) bool {
	return a.GetEndTime() != nil && !a.GetEndDetectTime().AsTime().After(at)
}

// peak returns the last peak up to at, else the first one, else nil.
func peak(a *anomalyv1.Anomaly, at time.Time) (found *anomalyv1.Peak) {
	for _, p := range a.GetPeaks() {
		if found == nil || !p.GetTime().AsTime().After(at) {
			found = p
		}
	}
	return found
}

func newMember(a *anomalyv1.Anomaly, skew time.Duration) group.Anomaly {
	symptom, _ := cause.SymptomOf(a.GetSeries().GetName(), a.GetSeries().GetLabels())
	m := group.Anomaly{
		ID: a.GetId(), Series: seriesKey(a.GetSeries()), Symptom: symptom, Service: a.GetServiceId(), Client: symptom.Client,
		Up: a.GetDirection() == anomalyv1.Direction_DIRECTION_UP, Score: a.GetScore(),
		Start: a.GetStartTime().AsTime().Add(-skew), Last: a.GetLastTime().AsTime().Add(-skew), Detected: a.GetDetectTime().AsTime().Add(-skew),
	}
	if a.GetEndTime() != nil {
		m.End = a.GetEndTime().AsTime().Add(-skew)
	}
	return m
}

func seriesKey(s *anomalyv1.Series) string {
	key := []byte(s.GetName())
	for _, label := range slices.Sorted(maps.Keys(s.GetLabels())) {
		key = fmt.Appendf(key, " %s=%q", label, s.GetLabels()[label])
	}
	return string(key)
}

package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

const (
	// missedExports is the number of intervals after which a series has ended.
	missedExports = 3
	// defaultInterval applies until a series has two points.
	defaultInterval = time.Minute
	// minLifetime allows for the batches in which the points of a short interval arrive.
	minLifetime = 30 * time.Second
	// anyInstance is the instance under which the index lists all series of a metric and an entity.
	anyInstance = "*"
)

// track is a series that has a condition, or that a condition may read.
type track struct {
	ID               uint64
	Entity, Instance string
	// Metric and the keys of Labels are normalized.
	Metric string
	Labels map[string]string

	// Time is the time of the latest point, and Seen the window in which that has arrived.
	Time, Seen int64
	Interval   time.Duration
	// Total adds up the increases of the series, without its resets.
	Value, Total float64
	// Runs is parallel to semantics.Meaning.States.
	Runs []run

	// latest is set from the arrival of a point until its window has been tested.
	latest *series.Series
}

type indexKey struct{ entity, instance, metric string }

func (t *Tracker) buildIndex() {
	t.index = map[indexKey][]*track{}
	t.active = map[uint64]*track{}

	for _, id := range slices.Sorted(maps.Keys(t.Series)) {
		t.addToIndex(t.Series[id])
		t.updateActive(t.Series[id])
	}
}

func (t *Tracker) addToIndex(s *track) {
	for _, instance := range []string{s.Instance, anyInstance} {
		key := indexKey{s.Entity, instance, s.Metric}
		t.index[key] = append(t.index[key], s)
	}
}

func (t *Tracker) updateActive(s *track) {
	if slices.ContainsFunc(s.Runs, func(r run) bool { return r.Text != "" }) {
		t.active[s.ID] = s
	} else {
		delete(t.active, s.ID)
	}
}

// addPoints stores the values of a window, and then tests the conditions, which may read any of those values.
func (t *Tracker) addPoints(in *Input) {
	var updated []*track

	for i := range in.Points {
		p := &in.Points[i]
		t.noteExport(p, in.End)

		// The first total of a counter is no increase.
		if !p.HasStates || p.Type != series.Gauge && p.Start == 0 {
			continue
		}

		s := t.trackOf(p)
		if s == nil || p.Time <= s.Time {
			continue
		}

		if s.latest == nil {
			updated = append(updated, s)
		}

		s.add(p, in.End)
	}

	for _, s := range updated {
		t.test(s)
		t.updateActive(s)

		s.latest = nil
	}
}

// trackOf returns the track of a point, which it adds if necessary. It returns nil beyond the limit.
func (t *Tracker) trackOf(p *series.Point) *track {
	s := t.Series[p.ID]

	switch {
	case s == nil && len(t.Series) >= maxSeries:
		return nil
	case s == nil:
		s = &track{ID: p.ID, Metric: semantics.Normalize(p.Meaning.Metric), Labels: map[string]string{}}
		for key, value := range p.Attributes {
			s.Labels[semantics.Normalize(key)] = value
		}

		t.Series[p.ID] = s
	case s.Entity == p.Entity && s.Instance == p.Instance:
		return s
	default: // the identity table has learned more
		for _, instance := range []string{s.Instance, anyInstance} {
			key := indexKey{s.Entity, instance, s.Metric}
			t.index[key] = slices.DeleteFunc(t.index[key], func(other *track) bool { return other == s })
		}
	}

	s.Entity = p.Entity
	s.Instance = p.Instance
	t.addToIndex(s)

	return s
}

func (s *track) add(p *series.Point, window int64) {
	if p.Type == series.Counter {
		s.Total += p.Count
	} else if s.Time != 0 {
		s.Total += max(0, p.Value-s.Value)
	}

	// Some series exist only while their state is present, so a pause is no interval.
	if gap := elapsed(s.Time, p.Time); s.Time != 0 && (s.Interval == 0 || gap < missedExports*s.Interval) {
		s.Interval = gap
	}

	s.Time = p.Time
	s.Seen = window
	s.Value = p.Value
	s.latest = p.Series
}

// lifetime returns the time without a point after which the series has ended.
func (s *track) lifetime() time.Duration {
	return max(minLifetime, missedExports*cmp.Or(s.Interval, defaultInterval)+eventtime.Step)
}

// container returns the container that the labels name, or "".
func (s *track) container() string {
	return cmp.Or(s.Labels["exported_container"], s.Labels["container"], s.Labels["k8s_container_name"])
}

// metricSigns returns the conditions that hold for the series that have not ended.
func (t *Tracker) metricSigns(now int64) (signs []sign) {
	type scope struct{ entity, instance, container, symptom string }

	type dependent struct {
		sign
		required scope
	}

	var dependents []dependent

	earliest := map[scope]int64{}

	for _, s := range t.active {
		for i := range s.Runs {
			r := &s.Runs[i]
			if !t.isCurrent(s, r, now) {
				continue
			}

			found := sign{Key: Key{s.Entity, r.Symptom}, instance: s.Instance, since: r.Since, text: r.Text}
			own := scope{s.Entity, s.Instance, s.container(), r.Symptom}

			if r.During != "" {
				own.symptom = r.During
				dependents = append(dependents, dependent{found, own})

				continue
			}

			earliest[own] = min(cmp.Or(earliest[own], r.Since), r.Since)

			signs = append(signs, found)
		}
	}

	for _, d := range dependents {
		if since, holds := earliest[d.required]; holds {
			d.since = max(d.since, since)
			signs = append(signs, d.sign)
		}
	}

	return signs
}

func (t *Tracker) isCurrent(s *track, r *run, now int64) bool {
	switch {
	case r.Text == "":
		return false
	case len(r.Until) == 0:
		return elapsed(s.Seen, now) <= s.lifetime()
	}

	r.IsSuperseded = r.IsSuperseded || t.hasLaterSuccess(s, r.Until)

	return !r.IsSuperseded && elapsed(s.Seen, now) <= deletedJobTime
}

package change

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
)

const (
	// connectionAge is the time for which open connections outlive a change of routing. It exceeds the
	// idle timeout of common HTTP clients.
	connectionAge = 2 * time.Minute
	// volumeDelay is the time in which the kubelet updates a mounted ConfigMap: its sync period and that of its cache.
	volumeDelay = 2 * time.Minute
)

// isStart reports whether c is the start of an instance that telemetry shows.
func isStart(c evidence.Change) bool {
	return c.Instance != "" && c.Reason == "" && (c.Kind == evidence.Deploy || c.Kind == evidence.Restart || c.Kind == evidence.Scale)
}

// rolloutOf returns the edit whose rollout or scaling c is a step of, or nil.
func rolloutOf(s *evidence.Snapshot, c evidence.Change) (rollout *evidence.Edit) {
	if !isStart(c) && c.Reason == "" {
		return nil
	}

	for i := range s.Edits {
		e := &s.Edits[i]
		limit := evidence.MaxRollout
		if !e.ChangesTemplate() {
			limit = evidence.WarmUp
		}

		// The time of a start is that of the beginning of its first window.
		age := c.Time.Sub(e.At())
		if e.Entity == c.Entity && isWorkload(e.Object) && -evidence.Resolution <= age && age <= limit {
			rollout = e
		}
	}
	return rollout
}

// firstStart returns the first start of an instance that has the values of e, or nil.
func firstStart(s *evidence.Snapshot, e *evidence.Edit) *evidence.Change {
	for i, c := range s.Changes {
		if c.Entity == e.Entity && isStart(c) && c.Time.Sub(max(e.At(), e.Started)) >= -evidence.Resolution {
			return &s.Changes[i]
		}
	}

	// The telemetry of the entity may not tell its instances apart.
	if e.Started != 0 {
		return &evidence.Change{Time: e.Started, Kind: evidence.Restart, Entity: e.Entity}
	}
	return nil
}

// needsStart reports whether e takes effect only in containers that start after it.
func needsStart(e *evidence.Edit) bool {
	return e.AtStart || e.ChangesTemplate() || e.Object.Kind == "CronJob" && e.Started != 0
}

// WithEdits returns s with its changes as the edits explain them, for the questions before this one. An edit
// that can harm requests is a configuration change from the time at which it takes effect. The new instances of
// a rollout that changes nothing are only added capacity. It does not modify s.
func WithEdits(s *evidence.Snapshot) *evidence.Snapshot {
	if len(s.Edits) == 0 {
		return s
	}

	out := *s
	out.Edits = withWholeReleases(s.Edits)
	out.Changes = slices.Clone(s.Changes)

	for i, c := range out.Changes {
		// A container that starts again in its pod has crashed.
		if e := rolloutOf(s, c); e != nil && isStart(c) && strongestEffect(e.Edit) <= indirect && isNewInstance(s, c) {
			out.Changes[i].Kind = evidence.Scale
		}
	}

	for i := range out.Edits {
		e := &out.Edits[i]
		c := evidence.Change{Time: e.At(), Kind: evidence.Config, Entity: e.Entity, Edit: e}

		switch effect, start := strongestEffect(e.Edit), firstStart(s, e); {
		case effect <= indirect, effect == fewerReplicas, e.Workload.Unobserved && !e.Resolver:
			continue
		case !needsStart(e):
		case start == nil, start.Kind == evidence.Deploy && effect == code:
			continue
		default:
			c.Time = start.Time
		}

		out.Changes = append(out.Changes, c)
	}

	slices.SortStableFunc(out.Changes, func(a, b evidence.Change) int { return cmp.Compare(a.Time, b.Time) })
	return &out
}

func isNewInstance(s *evidence.Snapshot, c evidence.Change) bool {
	for _, e := range s.Entities {
		for _, i := range e.Instances {
			if e.ID == c.Entity && i.ID == c.Instance {
				return i.Seen.Start.Sub(c.Time).Abs() <= evidence.Propagation
			}
		}
	}
	return true
}

// firstEffects returns the time in which the first harm of an edit would begin. It returns false if the edit
// has not taken effect.
func (a *analysis) firstEffects(e *evidence.Edit) (r evidence.Range, ok bool) {
	// The onset of a harm is the start of a window, and that of a problem is rounded to seconds.
	r.Start = e.At().Add(-2 * evidence.Resolution)

	start := firstStart(a.snapshot, e)
	isMounted := e.Object.Kind == "ConfigMap" && !e.AtStart

	// Many processes read a mounted file only when they start.
	mayNeedStart := e.AtStart || e.Started != 0 || isMounted

	switch {
	case strongestEffect(e.Edit) == routing, e.Workload.Target.Joined != "":
		r.End = e.At().Add(connectionAge)
	case isMounted && (start == nil || a.onset.Sub(e.At()) <= volumeDelay):
		r.End = e.At().Add(volumeDelay)
	case !isMounted && !needsStart(e):
		r.End = e.At().Add(evidence.WarmUp)
	case start != nil && (mayNeedStart || start.Time.Sub(e.At()) <= evidence.MaxRollout):
		r.Start = max(r.Start, earliestStart(e, start))
		r.End = a.firstWork(start).Add(evidence.Propagation)
	case e.AtStart:
		// Containers that exit at once send no telemetry.
		r.End = a.snapshot.Range.End
		return r, a.problem != nil && slices.Contains(a.problem.Related, e.Object)
	case a.problem != nil && a.problem.Entity == e.Entity:
		r.End = e.At().Add(evidence.MaxRollout)
	default:
		r.End = e.At().Add(evidence.WarmUp)
	}
	return r, true
}

// earliestStart returns a time before the start of the first container that has the values of e. A rollout
// may also stop the old containers at once.
func earliestStart(e *evidence.Edit, start *evidence.Change) evidence.Time {
	if e.ChangesTemplate() && start.Time.Sub(e.At()) <= evidence.MaxRollout {
		return 0
	}
	return start.Time.Add(-evidence.Propagation)
}

// firstWork returns the time from which a new instance handled requests. Open connections may keep them on the
// old instance for some time after its start.
func (a *analysis) firstWork(start *evidence.Change) evidence.Time {
	waiting := evidence.Range{Start: start.Time, End: start.Time.Add(connectionAge)}
	first := waiting.End

	for i := range a.snapshot.Series {
		s := &a.snapshot.Series[i]
		isOfInstance := s.Entity == start.Entity && (start.Instance == "" || s.Instance == start.Instance)

		if windows := waiting.Select(s.Times); isOfInstance && s.Signal == evidence.Items && s.Source == evidence.Spans && len(windows) > 0 {
			first = min(first, windows[0])
		}
	}

	return first
}

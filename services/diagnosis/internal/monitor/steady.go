package monitor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/facts/steady"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// steadyHistory is the time before a snapshot, or before the onset of a firing alert, that shows which work is steady.
	steadyHistory = 15 * time.Minute
	// steadySample is the length of each earlier sample, and of the time that is read after an onset.
	steadySample = 2 * time.Minute
	// maxSteadyAge is the time after which stopped work is taken to have been removed.
	maxSteadyAge = 24 * time.Hour
	// maxSteadyOnsets limits the earlier periods that are read.
	maxSteadyOnsets = 8
)

// findSteadyHarm returns the runs of package steady that overlap the snapshot of f.
func (t *taskRun) findSteadyHarm(ctx context.Context, f findings) (runs []rca.Run, err error) {
	s := f.Snapshot

	windows, err := t.readWindows(ctx, t.steadyRanges(s))
	if err != nil {
		return nil, err
	}

	for _, h := range steady.Find(windows) {
		run := steadyRun(h)

		isCurrent := run.Ongoing || run.Window.Fault.Overlaps(s.Range)
		isShutdown := (h.Kind == steady.Silent || h.Kind == steady.Stopped) && f.detection.WasStopped(h.Service, run.Window.Fault.Start)

		if !isCurrent || isShutdown || h.IsTakenOver && !outlivesItsSpans(s, h) {
			continue
		}

		switch {
		case h.Kind == steady.NewLog:
			run.Severity = logSeverity(s, t.view.Rules, h)
			run.Log = h.Name
		case h.Kind == steady.Skipped, h.Kind == steady.LostContext, h.IsTakenOver: // no request is known to be harmed
			run.Severity = incident.Info
		default:
			run.Severity = incident.Warning
		}

		run.Operations[0].Severity = run.Severity
		runs = append(runs, rca.Run{Incident: run})
	}

	return runs, nil
}

// outlivesItsSpans reports whether a silent replica still sends other telemetry, and so has not shut down. It is false if
// the replica is named after neither its instance nor its host.
func outlivesItsSpans(s *evidence.Snapshot, h steady.Harm) bool {
	// A replica may drain for a minute, and metrics are sent once a minute by default.
	since := max(evidence.Time(h.Range.Start).Add(baseline.Smoothing), evidence.Time(h.Range.End).Add(-2*baseline.Smoothing))

	for _, e := range s.Entities {
		for _, i := range e.Instances {
			if e.ID == h.Service && (i.ID == h.Name || i.Host == h.Name) && i.Seen.End > since {
				return true
			}
		}
	}

	return false
}

// logSeverity applies the rules to a new error log. Package grade cannot do that, because a deletion of logs removes its message from incidents.
func logSeverity(s *evidence.Snapshot, list rules.List, h steady.Harm) incident.Severity {
	service := entity.ParseService(h.Service)
	target := rules.Target{Environment: service.Environment, ServiceNamespace: service.Namespace, Service: service.Name}

	for _, e := range s.Entities {
		if e.ID == h.Service {
			target.KubernetesNamespace = e.Namespace
		}
	}

	return incident.Severity(incidentreport.EnumWord(list.LogSeverity(target, h.Name)))
}

// steadyRanges returns the sorted times to test.
func (t *taskRun) steadyRanges(s *evidence.Snapshot) []evidence.Range {
	// Logs must not wait for spans that have stopped, or that the tenant does not send.
	end := s.LedgerEnd()
	if s.Complete.Sub(end) > steadySample {
		end = s.Complete
	}

	end = end.Add(-eventtime.ExportDelay)
	ranges := []evidence.Range{{Start: s.Range.Start.Add(-steadyHistory), End: end}}
	first := s.Range.Start

	var firing []store.Entry

	for _, e := range slices.Backward(t.view.Entries) {
		if e.SteadyOnset != 0 && e.SteadyOnset < end && end.Sub(e.SteadyOnset) < maxSteadyAge {
			firing = append(firing, e)
		}
	}

	slices.SortStableFunc(firing, func(a, b store.Entry) int { return cmp.Compare(b.Severity, a.Severity) })

	for _, e := range firing[:min(len(firing), maxSteadyOnsets)] {
		ranges = append(ranges, evidence.Range{Start: e.SteadyOnset.Add(-steadyHistory), End: min(end, e.SteadyOnset.Add(2*steadySample))})
		first = min(first, e.SteadyOnset)
	}

	// A batch job is steady while it lasts, but did not run hours earlier.
	for _, lag := range []time.Duration{30 * time.Minute, 3 * time.Hour, 12 * time.Hour} {
		start := evidence.TimeOf(first.UTC().Truncate(10 * time.Minute)).Add(-lag)
		ranges = append(ranges, evidence.Range{Start: start, End: start.Add(steadySample)})
	}

	return collect.Union(ranges)
}

// readWindows returns the windows with telemetry in some ranges. It keeps them for the next task.
func (t *taskRun) readWindows(ctx context.Context, ranges []evidence.Range) (windows []*steady.Window, err error) {
	used := map[int64]*steady.Window{}

	for _, r := range ranges {
		for end := (int64(r.Start)/steady.WindowMillis + 1) * steady.WindowMillis; end <= int64(r.End); end += steady.WindowMillis {
			period := evidence.Range{Start: evidence.Time(end - steady.WindowMillis), End: evidence.Time(end)}
			if !slices.ContainsFunc(t.state.coverage, period.Overlaps) {
				continue
			}

			if t.state.windows[end] == nil {
				rows, err := t.deps.Facts.Rows(ctx, summary.Range{Start: int64(period.Start), End: end})
				if err != nil {
					return nil, err
				}

				t.state.windows[end] = steady.NewWindow(end, rows)
			}

			used[end] = t.state.windows[end]
			windows = append(windows, used[end])
		}
	}

	if !t.isStop {
		t.state.windows = used
	}

	return windows, nil
}

// forgetWindows removes the windows to which a range was written.
func (s *tenantState) forgetWindows(written evidence.Range) {
	maps.DeleteFunc(s.windows, func(end int64, _ *steady.Window) bool { return end > int64(written.Start) })
}

// steadyRun returns the run of a harm, without a severity.
func steadyRun(h steady.Harm) incident.Incident {
	r := evidence.Range{Start: evidence.Time(h.Range.Start), End: evidence.Time(h.Range.End)}

	operation := h.Name
	if h.Kind == steady.NewLog {
		operation = ""
	}

	run := incident.Incident{
		Window: evidence.Window{Fault: r}, Ongoing: h.Ongoing,
		Title: h.Title(), Detected: evidence.Time(h.Fired).Add(eventtime.ExportDelay),
		Episodes:   []incident.Episode{{Kind: fact.Symptom(h.Kind), Entity: h.Service, Operation: operation, Peer: h.Peer, Range: r, Ongoing: h.Ongoing}},
		Operations: []incident.Operation{{Entity: h.Service, Name: operation}},
	}
	run.Impact.Add(h.Service)

	return run
}

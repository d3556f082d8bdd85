package loop

import (
	"context"
	"slices"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// addPoints adds the unread metric points to the windows of a period. Late points count in its first window.
func (l *tenantLoop) addPoints(ctx context.Context, windows map[int64]*detect.Window, period summary.Range, p progress, traced []string) error {
	after, isLate := p.lateStart(evidencev1.Source_SOURCE_METRICS, l.state.Revision, period.Start)
	if !isLate && !hasSignal(windows, entity.Metrics) {
		return nil
	}

	points, isTruncated, err := l.reader.points.read(ctx, after, period, traced)
	if isTruncated {
		l.truncated.Add(ctx, 1)
	}

	for _, point := range points {
		end := max(alignUp(point.Time), period.Start+stepMillis)
		if windows[end] == nil {
			windows[end] = &detect.Window{End: end}
		}

		windows[end].Points = append(windows[end].Points, point)
	}

	return err
}

// readEvents reads the Kubernetes records of a period, if it may have any. Detection goes on without the logs service.
func (l *tenantLoop) readEvents(ctx context.Context, windows map[int64]*detect.Window, period summary.Range, p progress, traced []string) {
	if l.deps.Events == nil {
		return
	}

	cursor := &l.state.Events

	isPossible, isLikely := mayHaveEvents(windows, traced)
	if isPossible {
		cursor.note(period.Start)
	}

	// The senders of late logs are unknown.
	if after, isLate := p.lateStart(evidencev1.Source_SOURCE_LOGS, l.state.Revision, period.Start); isLate {
		cursor.note(after)
	}

	if err := cursor.read(ctx, l.deps.Events, period.End, isLikely); err != nil {
		l.deps.Log.Warn("failed to read Kubernetes events; trying again in a minute", "tenant", l.name, "error", err)
	}
}

func hasSignal(windows map[int64]*detect.Window, signal entity.Signal) bool {
	for _, w := range windows {
		for i := range w.Senders {
			if w.Senders[i].Signal == signal {
				return true
			}
		}
	}

	return false
}

// tracedServices returns the sorted names under which only services with spans send telemetry. It omits the services whose
// metrics detection needs nevertheless.
func tracedServices(d *detect.Detector) (names []string) {
	isTraced := map[entity.Service]bool{}
	for s := range d.Profile.Senders {
		isTraced[s.Service] = isTraced[s.Service] || s.Signal == entity.Traces
	}

	hasOthers := map[string]bool{}
	for service, hasSpans := range isTraced {
		hasOthers[service.Name] = hasOthers[service.Name] || !hasSpans || d.Profile.NeedsMetrics(service.ID(), d.Latest)
	}

	for name, isShared := range hasOthers {
		if !isShared {
			names = append(names, name)
		}
	}

	slices.Sort(names)

	return names
}

// lateStart returns the start of the judged windows to which a source has written after a revision. If there are none, it
// returns judged and false.
func (p progress) lateStart(source evidencev1.Source, revision uint64, judged int64) (start int64, isLate bool) {
	start = judged
	oldest := judged - eventtime.MaxLateness.Milliseconds()

	for _, e := range p.updates[source] {
		if e.Revision > revision && e.End > oldest {
			start = min(start, max(e.Start, oldest))
		}
	}

	return start, start < judged
}

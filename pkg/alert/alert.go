// Package alert adds up the observations of package detect, and is the only state machine of alerts.
//
// A Loop judges each window of a tenant once and never goes back. It is pure: the same windows give the same alerts,
// whether they arrive live or from a recording. An alert keeps its ID for life. state.go has all states and transitions,
// and grade.go the severities.
//
// Times are in Unix milliseconds. Nothing in the package is safe for concurrent use.
package alert

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxParts limits Alert.Parts. The smallest is replaced.
	maxParts = 60
	// maxPoints limits Alert.Points. Beyond it, neighbors are merged.
	maxPoints = 120
	// recentKept is the weight that the recent counts keep in each window, so that they cover about 30 s.
	recentKept = 0.85
)

// Severity says how much attention an alert needs.
type Severity uint8

// The severities, in increasing order.
const (
	// Notice is listed, and wakes nobody.
	Notice Severity = iota + 1
	Warning
	Critical
)

// Alert is one kind of harm to one operation, for which one owner is responsible.
type Alert struct {
	// ID is a hash of the subject and the time at which the alert fired.
	ID uint64
	detect.Subject
	Blame
	// Severity is the highest so far.
	Severity Severity

	// Start is the start of the first harmed window, and Last the end of the latest. Resolved is 0 while the alert fires.
	Start, Last, Fired, Resolved int64
	// Lag is the time by which the timestamps of the harm are behind the windows in which it was counted. It is negative for a
	// clock that is ahead.
	Lag time.Duration
	// Interval is the time between the points of the metric that shows the harm, and so the uncertainty of Start and Last. It
	// is 0 for other telemetry.
	Interval time.Duration
	// Adopted is true if the alert has resolved without a recovery, because its harm has become the usual level.
	Adopted bool
	// IsDaily is true if the alert is a notice only because earlier days had the same harm at this time.
	IsDaily bool
	// IsHeld is true if the harm has ended, and the alert still fires only because a short burst tends to return.
	IsHeld bool

	// Total covers the time from Start to Last, and Recent its last half minute.
	Total, Recent detect.Tally
	// Parts divides the harm by the rows of the summary, largest first. It is empty if no row shows the harm.
	Parts []Part
	// Points begins a few minutes before Start, and continues until the alert resolves.
	Points []Point
	// Statement is the latest detect.Observation.Statement.
	Statement string
}

// Blame names the entities of an alert by their IDs in the identity table. It is set when the alert fires.
type Blame struct {
	// ServiceID is the entity whose operation is harmed. It is empty for the loss of all telemetry.
	ServiceID string
	// OwnerID is the entity in which the harm arises, as far as detection can tell. It need not be the cause.
	OwnerID string
	// ClientID is the service whose calls to the owner are harmed, or is empty.
	ClientID string
}

// Part is the harm in one row of the summary. Its Text is the first example of its Template.
type Part struct {
	summary.Key
	// Count covers the whole alert, and Recent its last half minute.
	Count, Recent float64
	// Trace is an example, or is zero.
	Trace id.Trace
}

// Point holds the counts of the time up to Time.
type Point struct {
	Time int64
	detect.Tally
}

// IsFiring reports whether the alert has not resolved.
func (a *Alert) IsFiring() bool { return a.Resolved == 0 }

// Pages reports whether the alert is more than a notice.
func (a *Alert) Pages() bool { return a.Severity > Notice }

// Duration returns the time from the first to the latest harm.
func (a *Alert) Duration() time.Duration { return time.Duration(a.Last-a.Start) * time.Millisecond }

// HasSurged reports whether many requests are harmed now, and a far larger share of them than during the alert as a whole.
func (a *Alert) HasSurged() bool {
	return a.Recent.Share() >= max(criticalShare, surgeFactor*a.Total.Share()) && a.Recent.Excess() >= fewRequests
}

// IsSymptom reports whether the alert only shows that its service is affected, and charges nobody.
func (a *Alert) IsSymptom() bool {
	// The metrics of a server do not show whether it waits for another entity, and a gauge counts no requests.
	if a.Metric != "" && (a.Owner == a.Service || a.Class == detect.Entity) {
		return true
	}

	switch a.Kind {
	case detect.Failed, detect.Rejected, detect.Degraded, detect.Unanswered, detect.Slow, detect.FailingWork:
		return false
	default:
		return true
	}
}

// IsState reports whether the alert is about a bad state, such as a crash loop. The knowledge base names the kinds of those.
func (a *Alert) IsState() bool {
	switch a.Kind {
	case detect.Failed, detect.Rejected, detect.Degraded, detect.Unanswered, detect.Slow, detect.Unfinished, detect.Missing,
		detect.Silence, detect.StoppedWork, detect.FailingWork, detect.SilentReplica, detect.SkippedCall, detect.MoreCalls,
		detect.LostContext, detect.NewErrorLog, detect.LostTelemetry, detect.Backlog, detect.HighCPU, detect.HighMemory:
		return false
	default:
		return true
	}
}

// IsOfJobs reports whether the alert counts work of its service for which no caller waits.
func (a *Alert) IsOfJobs() bool {
	if a.Class == detect.Job || a.Kind == detect.StoppedWork {
		return true
	}

	isBackground := func(p Part) bool { return p.Service == a.Service && p.Flags&summary.Background != 0 }

	return a.Class != detect.Message && len(a.Parts) > 0 && isBackground(a.Parts[0])
}

// Error is an error message or a log line of an alert, with its counts as in Part.
type Error struct {
	summary.Message
	Status        string
	Count, Recent float64
}

// Errors returns the messages of the harm, most frequent first.
func (a *Alert) Errors() (errors []Error) {
	for _, p := range a.Parts {
		if p.Template == "" && p.Status == "" || p.Template == summary.Overflow {
			continue
		}

		i := slices.IndexFunc(errors, func(e Error) bool { return e.Template == p.Template && e.Status == p.Status })
		if i < 0 {
			i = len(errors)
			errors = append(errors, Error{Message: p.Message, Status: p.Status})
		}

		errors[i].Text = cmp.Or(errors[i].Text, p.Text)
		errors[i].Count += p.Count
		errors[i].Recent += p.Recent
	}

	slices.SortStableFunc(errors, func(a, b Error) int { return cmp.Compare(b.Count, a.Count) })

	return errors
}

// addExamples adds the examples of a harmed window.
func (a *Alert) addExamples(examples []detect.Example) {
	for i := range a.Parts {
		a.Parts[i].Recent *= recentKept
	}

	for _, e := range examples {
		p := a.part(e.Key)
		p.Text = cmp.Or(p.Text, e.Text)
		p.Count += e.Count
		p.Recent += e.Count

		if p.Trace.IsZero() {
			p.Trace = e.Trace
		}
	}

	slices.SortStableFunc(a.Parts, func(a, b Part) int { return cmp.Compare(b.Count, a.Count) })
}

// part returns the part for a row, which it adds if necessary.
func (a *Alert) part(row *summary.Key) *Part {
	key := *row

	for i := range a.Parts {
		if key.Text = a.Parts[i].Text; key == a.Parts[i].Key {
			return &a.Parts[i]
		}
	}

	a.Parts = append(a.Parts[:min(len(a.Parts), maxParts-1)], Part{Key: *row})

	return &a.Parts[len(a.Parts)-1]
}

// addPoint adds the counts of a window. In a long alert, it merges them into the latest point.
func (a *Alert) addPoint(at int64, t detect.Tally) {
	if n := len(a.Points); n == maxPoints {
		for i := range n / 2 {
			merged := a.Points[2*i+1]
			merged.Add(a.Points[2*i].Tally, 1)
			a.Points[i] = merged
		}

		a.Points = a.Points[:n/2]
	}

	if n := len(a.Points); n >= maxPoints/2 {
		meanLength := (a.Points[n-1].Time - a.Points[0].Time) / int64(n-1)

		if last := &a.Points[n-1]; last.Time-a.Points[n-2].Time < meanLength {
			last.Time = at
			last.Add(t, 1)

			return
		}
	}

	a.Points = append(a.Points, Point{Time: at, Tally: t})
}

// clone returns a copy that shares no memory that the loop changes.
func (a *Alert) clone() *Alert {
	c := *a
	c.Parts = slices.Clone(a.Parts)
	c.Points = slices.Clone(a.Points)

	return &c
}

package bundle

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// signals has the signal from which each source of series is derived.
var signals = map[evidence.Source]entity.Signal{evidence.Spans: entity.Traces, evidence.Metrics: entity.Metrics, evidence.Logs: entity.Logs}

// converter turns the series and the request ledger of a snapshot of format 9 or earlier into the input of detection.
type converter struct {
	snapshot *evidence.Snapshot
	windows  map[int64]*detect.Window
	// errors has the first error of the sampled traces, by the entity in which it begins.
	errors map[string]string
}

// windowsOf returns the windows of a snapshot in the order of time.
func windowsOf(s *evidence.Snapshot, base *knowledge.Base) []*detect.Window {
	c := converter{snapshot: s, windows: map[int64]*detect.Window{}, errors: errorsOf(s.Traces)}

	for i := range s.Entries {
		c.addEntry(&s.Entries[i])
	}

	for i := range s.Series {
		switch stream := &s.Series[i]; stream.Signal {
		case evidence.Items:
			c.addSender(stream)
		case "":
			c.addSender(stream)
			c.addMetric(uint64(i+1), stream, base.Metrics)
		default:
		}
	}

	return slices.SortedFunc(maps.Values(c.windows), func(a, b *detect.Window) int { return cmp.Compare(a.End, b.End) })
}

func errorsOf(traces []evidence.Trace) map[string]string {
	errors := map[string]string{}

	// The last error replaces the errors of earlier traces and of its parents.
	for _, t := range traces {
		for _, s := range t.Spans {
			if s.Failed && s.Error != "" {
				errors[cmp.Or(s.Peer, s.Entity)] = s.Error
			}
		}
	}

	return errors
}

// window returns the window that contains a time.
func (c *converter) window(t evidence.Time) *detect.Window {
	step := evidence.Resolution.Milliseconds()
	end := (int64(t) + step - 1) / step * step

	if c.windows[end] == nil {
		c.windows[end] = &detect.Window{End: end}
	}

	return c.windows[end]
}

func resourceOf(s *evidence.Series) entity.Resource {
	return entity.Resource{Service: entity.ParseService(s.Entity), Instance: s.Instance}
}

func (c *converter) addSender(s *evidence.Series) {
	sender := identity.Sender{Resource: resourceOf(s), Signal: signals[s.Source]}

	for _, t := range s.Times {
		if w := c.window(t); !slices.Contains(w.Senders, sender) {
			w.Senders = append(w.Senders, sender)
		}
	}
}

func (c *converter) addMetric(id uint64, s *evidence.Series, meanings *semantics.Table) {
	stream := &series.Series{ID: id, Name: s.Name, Attributes: s.Attributes, Resource: resourceOf(s), Meaning: s.Resolve(meanings)}

	for i := 1; i < len(s.Times); i++ {
		value := s.Values[i]
		p := series.Point{Series: stream, Start: int64(s.Times[i-1]), Time: int64(s.Times[i]), Value: value, P50: value, P90: value}

		switch {
		case s.Rate:
			p.Type = series.Counter
			p.Count = value * p.Interval().Seconds()
		case len(s.Counts) > 0:
			p.Type = series.Distribution
			p.Count = s.Counts[i]
		}

		if len(s.P50) > 0 && len(s.P90) > 0 {
			p.P50 = s.P50[i]
			p.P90 = s.P90[i]
		}

		w := c.window(s.Times[i])
		w.Points = append(w.Points, p)
	}
}

// addEntry adds the rows of an entry. The ledger has only the sums of a window, so all its successful requests are charged to
// the owner with most of their time.
func (c *converter) addEntry(e *evidence.Entry) {
	if len(e.Charges) == 0 {
		return
	}

	for i, t := range e.Times {
		w := c.window(t)

		var seconds float64

		slowest := &e.Charges[0]

		for n := range e.Charges {
			charge := &e.Charges[n]
			seconds += charge.Seconds[i]

			if charge.Seconds[i] > slowest.Seconds[i] {
				slowest = charge
			}

			c.addCharged(w, e, charge, summary.Failed, charge.Failed[i], 0)
			c.addCharged(w, e, charge, summary.Rejected, charge.Rejected[i], 0)
			addWork(w, e, charge, i)
		}

		timed := c.addCharged(w, e, slowest, summary.OK, e.Timed[i], seconds)
		if timed == nil || len(e.Durations) == 0 {
			continue
		}

		// The middle of a bucket replaces the mean of the window.
		timed.Histogram.Buckets = nil

		for _, b := range e.Durations[i] {
			index := min(max(b.Index, evidence.MinBucket), evidence.MaxBucket)
			timed.Histogram.Add(nanoseconds(math.Exp2((float64(index)-0.5)/evidence.BucketsPerOctave)), b.Count)
		}
	}
}

// addCharged adds a row of the measure summary.Charged, and returns it. It returns nil if count is not positive.
func (c *converter) addCharged(w *detect.Window, e *evidence.Entry, charge *evidence.Charge, o summary.Outcome, count, seconds float64) *summary.Sample {
	key := &summary.Key{
		Step: summary.Step{Service: e.Entity, Name: e.Operation, Peer: peerOf(charge)}, Request: e.Operation,
		Charge: summary.Charge{Owner: charge.Owner, Client: charge.Client}, Role: summary.Request, Outcome: o, Measure: summary.Charged,
	}

	if charge.Part != evidence.PartSelf {
		key.Role = summary.Call
	}

	if text := c.errors[charge.Owner]; o == summary.Failed {
		key.Message = summary.Message{Template: text, Text: text}
	}

	return addRow(w, key, count, seconds)
}

// addWork adds the requests that an owner has handled, or the calls to it. Detection learns the graph from them.
func addWork(w *detect.Window, e *evidence.Entry, charge *evidence.Charge, window int) {
	key := &summary.Key{Step: summary.Step{Service: charge.Client, Peer: peerOf(charge)}, Request: e.Operation, Role: summary.Call}

	switch {
	case charge.Client == "":
		key = &summary.Key{Step: summary.Step{Service: charge.Owner, Name: e.Operation}, Role: summary.Request, Measure: summary.Duration}
	case charge.OwnerKind == evidence.Service:
		key.Callee.Service = charge.Owner
	}

	addRow(w, key, charge.Calls[window]+charge.FailedCalls[window], charge.Seconds[window]+charge.FailedSeconds[window])
}

func peerOf(charge *evidence.Charge) summary.Peer {
	if charge.OwnerKind == evidence.Service {
		return summary.Peer{}
	}

	// The name of a dependency is its address, which may follow its system and "@".
	name := entity.ServiceName(charge.Owner)

	return summary.Peer{ID: charge.Owner, Kind: string(charge.OwnerKind), Address: name[strings.LastIndex(name, "@")+1:]}
}

func addRow(w *detect.Window, key *summary.Key, count, seconds float64) *summary.Sample {
	if !(count > 0) {
		return nil
	}

	s := &summary.Sample{Key: key, Window: w.End, Count: count, Seconds: seconds}
	s.Histogram.Scale = summary.Scale
	s.Histogram.Add(nanoseconds(seconds/count), count)
	w.Samples = append(w.Samples, s)

	return s
}

func nanoseconds(seconds float64) uint64 { return uint64(max(1, seconds*float64(time.Second))) }

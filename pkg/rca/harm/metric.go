package harm

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Metric describes the request metric from which a harm is read if the ledger does not count it.
type Metric struct {
	// Counted is false for a gauge. Each of its points then stands for one request.
	Counted bool
	// Unit is "s" for a latency in a known unit.
	Unit string
	// Quantile is that of a latency, or 0 for the mean.
	Quantile float64
	// Outgoing is true if it measures the calls of its entity to peers that it does not name.
	Outgoing bool
}

// isMeanSeconds reports whether a latency is a mean in seconds, as in the ledger. m may be nil.
func (m *Metric) isMeanSeconds() bool { return m == nil || m.Quantile == 0 && m.Unit == "s" }

// InMetric returns a harm without a period or a size. Its entry has the requests that some series measure, one
// series per instance. They are error ratios if kind is Failed, and latencies if it is Slow.
func InMetric(kind Kind, instances []*evidence.Series, quantile float64) Harm {
	first := instances[0]
	m := &Metric{Counted: true, Unit: first.Unit, Quantile: quantile}

	type point struct {
		time         evidence.Time
		value, count float64
	}

	var points []point
	interval := time.Minute
	for _, s := range instances {
		interval = min(interval, baseline.Interval(s.Times))
		m.Counted = m.Counted && len(s.Counts) > 0

		for i, t := range s.Times {
			p := point{time: t, value: s.Values[i], count: 1}
			if len(s.Counts) > 0 {
				p.count = s.Counts[i]
			}

			points = append(points, p)
		}
	}
	slices.SortStableFunc(points, func(a, b point) int { return cmp.Compare(a.time, b.time) })

	// Instances report at different times. A window has one point of each, despite jitter.
	e := &evidence.Entry{Entity: cmp.Or(first.Peer, first.Entity), Operation: first.Operation}
	var totals []float64
	var start evidence.Time
	for _, p := range points {
		if len(totals) == 0 || p.time.Sub(start) >= interval*9/10 {
			start = p.time
			e.Times = append(e.Times, 0)
			e.Requests = append(e.Requests, 0)
			totals = append(totals, 0)
		}

		last := len(totals) - 1
		e.Times[last] = p.time
		e.Requests[last] += p.count
		totals[last] += p.count * p.value
	}

	c := evidence.Charge{Owner: e.Entity}
	for _, column := range c.Columns() {
		*column = make([]float64, len(totals))
	}

	c.Calls = e.Requests
	if kind == Slow {
		c.Seconds = totals
	} else {
		c.Failed = totals
		c.Degraded = totals
	}

	e.Timed = e.Requests
	e.Charges = []evidence.Charge{c}
	return Harm{Entry: e, Kind: kind, Metric: m}
}

// Unmeasured returns a harm to an entity whose number of requests is unknown. since is the time of the
// first telemetry of that entity.
func Unmeasured(kind Kind, entity string, since evidence.Time) Harm {
	return Harm{Entry: &evidence.Entry{Entity: entity, Times: []evidence.Time{since}}, Kind: kind}
}

// IsMeasured reports whether h has a size.
func (h Harm) IsMeasured() bool { return len(h.Entry.Requests) > 0 }

// IsCounted reports whether the size of h is a number of requests, and not only a share.
func (h Harm) IsCounted() bool { return h.IsMeasured() && (h.Metric == nil || h.Metric.Counted) }

// In returns h with the size that it has in w.
func (h Harm) In(w evidence.Window) Harm {
	h.Window = w
	if !h.IsMeasured() {
		return h
	}

	h = h.measure(AllCharges(h.Entry))
	if h.Metric != nil && h.Metric.Quantile > 0.5 {
		h.Harmed *= 1 - h.Metric.Quantile
		h.Harmed = max(h.Harmed, h.Requests*minTail)
	}
	return h
}

// inBaseline returns the amount per request in the baseline of a metric. For seconds it is the median of the
// windows, because a few timeouts dominate the mean.
func (h Harm) inBaseline(column, counts []float64) float64 {
	e := h.Entry
	if h.Kind != Slow {
		return ratio(e.Sum(column, h.Window.Baseline...), e.Sum(counts, h.Window.Baseline...))
	}

	var means []float64
	for i, t := range e.Times {
		if counts[i] > 0 && h.Window.InBaseline(t) {
			means = append(means, column[i]/counts[i])
		}
	}
	if len(means) == 0 {
		return 0
	}
	return baseline.Median(means)
}

// minTail is the share of requests that the maximum of a latency stands for.
const minTail = 0.01

// describeMetric describes a harm for which no number of requests or no mean duration is known.
func (h Harm) describeMetric() string {
	if h.Kind != Slow {
		return fmt.Sprintf("About %.3g%% of the %s %s.", 100*h.Harmed/h.Requests, h.subject(), h.outcome())
	}

	statistic := "The latency"
	switch q := h.Metric.Quantile; {
	case q >= 1:
		statistic = "The maximum latency"
	case q > 0:
		statistic = fmt.Sprintf("The p%g latency", 100*q)
	}

	if h.Metric.Outgoing {
		statistic += " of the calls"
	}

	during := h.UsualSeconds + h.AddedSeconds/h.Requests
	if h.Metric.Unit != "s" {
		return fmt.Sprintf("%s of %s rose from %.3g to %.3g.", statistic, h.Entry.Name(), h.UsualSeconds, during)
	}
	return fmt.Sprintf("%s of %s rose from %s to %s.", statistic, h.Entry.Name(), FormatSeconds(h.UsualSeconds), FormatSeconds(during))
}

package bundle

import (
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// inputOf returns the input of package diff for a result of windowsOf, and its table. The baseline is the time before the period.
func inputOf(q explain.Query, windows []*detect.Window) (*diff.Input, *identity.Table) {
	period := summary.Range{Start: int64(q.Period.Start), End: int64(q.Period.End)}
	in := &diff.Input{Period: period, Settled: period.End, Conditions: q.Conditions, Affected: q.Affected}

	if !q.IsChronic && len(windows) > 0 && windows[0].End < period.Start {
		in.Baseline = summary.Ranges{{Start: max(windows[0].End-1, int64(q.Period.Start.Add(-evidence.History))), End: period.Start}}
	}

	var work []*summary.Row

	senders, metrics := map[identity.Sender]int{}, map[*series.Series]int{}

	for n, w := range windows {
		if !period.Contains(w.End) && !in.Baseline.Contains(w.End) {
			continue
		}

		for _, s := range w.Samples {
			r := &summary.Row{Key: *s.Key}
			r.Counts = summary.Counts{Count: s.Count, Seconds: s.Seconds, Histogram: s.Histogram, First: w.End, Last: w.End, Slots: 1 << (n % 64)}

			switch {
			case r.Measure != summary.Charged:
				work = append(work, r)
			case period.Contains(w.End):
				in.Charges = append(in.Charges, r)
			default:
				in.BaselineCharges = append(in.BaselineCharges, r)
			}
		}

		for _, s := range w.Senders {
			if _, isListed := senders[s]; !isListed {
				senders[s] = len(in.Senders)
				in.Senders = append(in.Senders, diff.Sender{Sender: s})
			}

			in.Senders[senders[s]].Windows = append(in.Senders[senders[s]].Windows, w.End)
		}

		for _, p := range w.Points {
			if _, isListed := metrics[p.Series]; !isListed {
				metrics[p.Series] = len(in.Metrics)
				in.Metrics = append(in.Metrics, metricOf(p))
			}

			m := &in.Metrics[metrics[p.Series]]
			m.Times = append(m.Times, p.Time)
			m.Values = append(m.Values, p.Value)
		}
	}

	var listed []identity.Sender
	for _, s := range in.Senders {
		listed = append(listed, s.Sender)
	}

	return in, identity.New(listed, work, nil)
}

// metricOf returns the metric of a point, without values.
func metricOf(p series.Point) diff.Metric {
	service := p.Resource.Service.ID()

	return diff.Metric{
		Service: service, Entity: service, Replica: p.Resource.Replica(), Name: p.Name, Attributes: p.Attributes, Meaning: p.Meaning,
		IsRate: p.Type == series.Counter,
	}
}

package metricstore

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// resourceWindow identifies an increment of entity.ItemsSeries.
type resourceWindow struct {
	resource *translate.Resource
	topic    string
	target   translate.Target
	end      int64
}

// resourceCounts holds the numbers of points that a batch stored.
type resourceCounts struct {
	points map[resourceWindow]*float64
	// The last entry used, which consecutive points usually share.
	window resourceWindow
	count  *float64
}

func (c *resourceCounts) add(p *translate.Point, st *stream) {
	w := resourceWindow{resource: p.Resource, topic: p.Topic(), end: eventtime.WindowEnd(p.Time)}
	if st.target != nil {
		w.target = *st.target
	}
	if w != c.window {
		if c.points[w] == nil {
			c.points[w] = new(float64)
		}

		c.window, c.count = w, c.points[w]
	}
	*c.count++
}

// countResources adds to entity.ItemsSeries. It skips resources beyond the series limit.
func (x *transaction) countResources(counts resourceCounts) {
	rows := x.tenant.derived.Begin(x.batch)
	x.otherRows = append(x.otherRows, rows)
	windows := updates.Windows{}
	for w, points := range counts.points {
		windows[w.end] = true
		r := w.resource.Entities().WithTopic(w.topic)
		if w.target != (translate.Target{}) {
			w.target.Apply(&r)
		}

		ls := labels.FromStrings(append(r.Labels(entity.Metrics), model.MetricNameLabel, entity.ItemsSeries)...)
		if id := ls.Hash(); x.renewDerived(id) || x.activateDerived(id, classResources, w.resource.Service(), entity.ItemsSeries) {
			rows.AddIncrement(ls, w.end, pointdb.Value{F: *points})
		}
	}
	x.recordUpdate(evidencev1.Source_SOURCE_METRICS, windows.Ranges())
}

// bytesPerWindow is the memory of a window of a sender, including the copies that callers make.
const bytesPerWindow = 32

// Sender is a resource that has sent one signal.
type Sender struct {
	// Labels is the input of entity.FromLabels.
	Labels labels.Labels
	// Windows has the end of each interval with telemetry, in Unix milliseconds and in order. It is not empty.
	Windows []int64
}

// ReadSenders returns the senders in a range, sorted by labels. The intervals have the length step, which must be a
// positive multiple of eventtime.Step, and are aligned to the Unix epoch.
func (s *Store) ReadSenders(ctx context.Context, r summary.Range, step time.Duration) (senders []Sender, err error) {
	items := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, entity.ItemsSeries)}

	err = s.ViewDerived(ctx, [][]*labels.Matcher{items}, func(all []DerivedSeries) error {
		var windows []int64

		for _, series := range all {
			if windows = series.appendWindows(windows[:0], r, step.Milliseconds()); len(windows) == 0 {
				continue
			}

			if err := ctx.Err(); err != nil {
				return err
			}
			if err := membudget.Hold(ctx, int64(len(windows)*bytesPerWindow)); err != nil {
				return err
			}

			senders = append(senders, Sender{Labels: series.Labels, Windows: slices.Clone(windows)})
		}

		return nil
	})
	if err != nil {
		return nil, err
	}

	slices.SortFunc(senders, func(a, b Sender) int { return labels.Compare(a.Labels, b.Labels) })

	return senders, nil
}

// appendWindows appends the end of each interval in which s has increased.
func (s DerivedSeries) appendWindows(windows []int64, r summary.Range, stepMillis int64) []int64 {
	var previous int64

	for p := range s.reader.Points(s.Series, r.Start, r.End, stepMillis) {
		if end := pointdb.IntervalEnd(p.Time, stepMillis); p.Count() > 0 && end != previous {
			windows = append(windows, end)
			previous = end
		}
	}

	return windows
}

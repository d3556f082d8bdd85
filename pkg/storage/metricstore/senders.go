package metricstore

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/summary"
)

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

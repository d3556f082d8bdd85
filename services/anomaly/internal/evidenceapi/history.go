package evidenceapi

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
)

const (
	// historyWindows is the history of derived series, not counting windows without any data.
	historyWindows = int(evidence.History / eventtime.Step)
	// maxHistoryReads limits the periods of evidence.History that are searched for those windows.
	maxHistoryReads = 8
)

func itemsSelector(signal entity.Signal) [][]*labels.Matcher {
	return metricstore.Selector(entity.ItemsSeries, entity.SignalLabel, string(signal))
}

// lastWindow returns the end of the last window up to end in which a series increased, or 0.
func (r *reader) lastWindow(ctx context.Context, series []metricstore.DerivedSeries, end int64) (last int64) {
	// Without any window, the search would read from the disk for each series.
	if !r.hasDataUntil(ctx, end) {
		return 0
	}

	for _, s := range series {
		last = s.Last(last, end)
	}
	return last
}

// hasDataUntil reports whether the tenant may have telemetry up to a time.
func (r *reader) hasDataUntil(ctx context.Context, end int64) bool {
	byTenant, _ := r.store.Updates()

	for _, log := range byTenant[tenant.FromContext(ctx)] {
		for _, written := range log {
			if written.Start <= end {
				return true
			}
		}
	}
	return false
}

// derivedStart returns the time after which the derived series of a signal are read.
func (r *reader) derivedStart(ctx context.Context, signal entity.Signal) (int64, error) {
	if !r.history {
		return r.start, nil
	}

	// The search would read all series of a new tenant, because it never finds enough windows.
	if start := r.start - evidence.History.Milliseconds(); !r.hasDataUntil(ctx, start) {
		return start, nil
	}

	var windows spanseries.Windows
	err := r.store.ViewDerived(ctx, itemsSelector(signal), func(items []metricstore.DerivedSeries) error {
		for end, reads := r.start, 0; end > 0 && reads < maxHistoryReads && len(windows) < historyWindows; reads++ {
			end = r.lastWindow(ctx, items, end)
			start := end - evidence.History.Milliseconds()
			full := len(windows) + historyWindows

			for i := 0; i < len(items) && len(windows) < full; i++ {
				items[i].AddTo(&windows, start, end)
			}

			end = start
		}
		return ctx.Err()
	})
	if len(windows) == 0 {
		return r.start, err
	}
	return windows[max(0, len(windows)-historyWindows)].Time - 1, err
}

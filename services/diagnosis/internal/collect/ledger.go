package collect

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

// minRecent is the shortest time from which the call graph is derived.
const minRecent = 5 * time.Minute

// Position describes the windows up to a time, as they were at a revision. That is a cursor of Updates.
type Position struct {
	Time     evidence.Time
	Revision uint64
}

// Ledger returns a snapshot of the context's tenant that has only the request ledger. It has all windows after the
// checkpoint of req, and may lack earlier ones. If the windows of req.Seen are unchanged, it has only the later ones, and
// its range starts at req.Seen.Time.
func (c *Collector) Ledger(ctx context.Context, req Request) (*evidence.Snapshot, error) {
	run, err := c.newCollection(ctx, req)
	if err != nil {
		return nil, err
	}

	read := newLedgerRequest()
	read.Range = toProto(req.Range)

	switch {
	case run.canResume():
		run.input.Range.Start = req.Seen.Time
		read.Range.Start = int64(req.Seen.Time)
	case run.needsWholeLedger():
		read.Range.Start = int64(floor(req.Range.Start, startAlignment))
		read.History = true
	default:
		read.Range.Start = int64(req.CheckpointTime)
	}

	// Adding a few windows to each cached series would cost more than reading them.
	set, err := run.refreshSeries(ctx, read, seriesSet{})
	if err != nil {
		return nil, err
	}

	run.input.Ledger = set.series

	return run.build(), nil
}

func (c *collection) canResume() bool {
	isInRange := c.Range.Start < c.Seen.Time && c.Seen.Time < c.Range.End

	return isInRange && !c.changed(evidencev1.Source_SOURCE_SPANS, evidence.Range{End: c.Seen.Time}, c.Seen.Revision)
}

// recentStart returns the time after which the ledger of all services is read.
func (c *collection) recentStart() evidence.Time {
	start := min(c.CheckpointTime, c.Range.End.Add(-minRecent))

	return floor(max(start, c.Range.Start), startAlignment)
}

// needsWholeLedger reports whether detection has yet to see windows before recentStart.
func (c *collection) needsWholeLedger() bool { return c.CheckpointTime < c.recentStart() }

func (c *collection) readRecentLedger(ctx context.Context) ([]*snapshot.Series, error) {
	return c.readSliding(ctx, newLedgerRequest(), evidence.Range{Start: c.recentStart(), End: c.Range.End})
}

func (c *collection) discardRecentLedger() {
	c.cache.discard(c.seriesKey(newLedgerRequest(), c.recentStart()))
}

// addEarlierLedger adds the ledger before recentStart to the input. The profiles stand for that of omitted services.
func (c *collection) addEarlierLedger(ctx context.Context) error {
	req := newLedgerRequest()

	if len(c.Omitted) > 0 && !c.needsWholeLedger() {
		req.Services = c.near
		req.Exclusive = true
	}

	if req.GetExclusive() && len(c.near) == 0 {
		return nil
	}

	req.History = true

	earlier, err := c.readUntil(ctx, req, c.recentStart())
	c.input.Ledger = overlay(c.input.Ledger, earlier)

	return err
}

func newLedgerRequest() *evidencev1.ReadSeriesRequest {
	return &evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_SPANS, View: evidencev1.SpanView_SPAN_VIEW_LEDGER}
}

package collect

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// usualTime is the time before the checkpoint from which the ledger of all services is read. It shows the usual requests to an
// entry that falls silent.
const usualTime = 5 * time.Minute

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
		read.History = true
	default:
		read.Range.Start = int64(req.CheckpointTime)
	}

	if run.input.Ledger, err = run.read(ctx, read); err != nil {
		return nil, err
	}

	return run.build(), nil
}

func (c *collection) canResume() bool {
	isInRange := c.Range.Start < c.Seen.Time && c.Seen.Time < c.Range.End

	return isInRange && !c.changed(evidencev1.Source_SOURCE_SPANS, evidence.Range{End: c.Seen.Time}, c.Seen.Revision)
}

// needsWholeLedger reports whether detection has yet to see windows before the range.
func (c *collection) needsWholeLedger() bool { return c.CheckpointTime < c.Range.Start }

// readLedger sets the ledger of the input, whose series must have been read. Before the checkpoint, the profiles stand for the
// ledger of a healthy service.
func (c *collection) readLedger(ctx context.Context) (err error) {
	req := newLedgerRequest()
	req.History = true

	if c.needsWholeLedger() || c.IsAdHoc {
		c.input.Ledger, err = c.readWithBaselines(ctx, req, c.Range)
		return err
	}

	recent := newLedgerRequest()
	recent.Range = toProto(evidence.Range{Start: c.CheckpointTime.Add(-usualTime), End: c.Range.End})

	req.Services = slices.Concat(c.Services, c.idleServices())
	req.Exclusive = true

	if c.input.Ledger, err = c.read(ctx, recent); err != nil || len(req.GetServices()) == 0 {
		return err
	}

	harmed, err := c.readWithBaselines(ctx, req, c.Range)
	c.input.Ledger = overlay(harmed, c.input.Ledger)

	return err
}

// idleServices returns up to maxServices that have had no request since the checkpoint. Only their earlier ledger shows whether
// that is harm.
func (c *collection) idleServices() (ids []string) {
	for i := range c.input.Series {
		s := &c.input.Series[i]
		isTotal := s.Signal == evidence.Requests && s.Peer == "" && s.Operation == "" && s.Instance == ""

		if isTotal && s.Times[len(s.Times)-1] <= c.CheckpointTime && len(ids) < maxServices {
			ids = append(ids, s.Entity)
		}
	}

	return ids
}

func newLedgerRequest() *evidencev1.ReadSeriesRequest {
	return &evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_SPANS, View: evidencev1.SpanView_SPAN_VIEW_LEDGER}
}

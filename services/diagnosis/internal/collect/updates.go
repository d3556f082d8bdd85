package collect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// SettleTime is the time without writes after which a range is assumed to have no backlog. It is
// twice the default export interval of spans.
const SettleTime = 10 * time.Second

// maxStoreRevisions is the time from counting a trace to storing it. Revisions are microseconds.
const maxStoreRevisions = uint64(time.Minute / time.Microsecond)

// Updates returns, by tenant, sorted and disjoint ranges that cover the telemetry stored since the
// call that returned cursor. A cursor stays valid across restarts, and 0 selects all telemetry. The
// older a cursor is, the more unchanged time the ranges may include. They omit the start of an old trace that has got more spans.
func (c *Collector) Updates(ctx context.Context, cursor uint64) (ranges map[string][]evidence.Range, next uint64, err error) {
	c.opened.expire()

	req := &evidencev1.ListUpdatesRequest{AfterRevision: cursor - min(cursor, maxStoreRevisions), AllTenants: true}

	out, err := call(ctx, "list updates", c.clients.Series.ListUpdates, req)
	if err != nil {
		return nil, cursor, err
	}

	ranges = map[string][]evidence.Range{}

	for _, u := range out.GetUpdates() {
		switch name := u.GetTenant(); {
		case u.GetRevision() <= cursor:
		case u.GetSource() == evidencev1.Source_SOURCE_STORED_TRACES && cursor != 0:
			if parts := withNewCounts(u, out.GetUpdates()); len(parts) > 0 {
				ranges[name] = append(ranges[name], parts...)
			}
		default:
			ranges[name] = append(ranges[name], fromProto(u.GetRange()))
		}
	}

	for name := range ranges {
		ranges[name] = Union(ranges[name])
	}
	return ranges, out.GetRevision(), nil
}

// withNewCounts returns the parts of an update of stored traces whose spans were counted shortly before it. A trace is stored at
// its start, and may get spans for as long as its process runs. Each of them would otherwise repeat the analysis of all that time.
func withNewCounts(stored *evidencev1.Update, all []*evidencev1.Update) (parts []evidence.Range) {
	r := fromProto(stored.GetRange())

	for _, u := range all {
		isRecent := u.GetRevision()+maxStoreRevisions >= stored.GetRevision()
		if u.GetSource() != evidencev1.Source_SOURCE_SPANS || u.GetTenant() != stored.GetTenant() || !isRecent {
			continue
		}

		counted := fromProto(u.GetRange())
		if part := (evidence.Range{Start: max(r.Start, counted.Start), End: min(r.End, counted.End)}); part.Start < part.End {
			parts = append(parts, part)
		}
	}

	return parts
}

// Extent returns a range that covers all telemetry of the context's tenant. It is zero if there is
// none.
func (c *Collector) Extent(ctx context.Context) (extent evidence.Range, err error) {
	out, err := call(ctx, "list updates", c.clients.Series.ListUpdates, &evidencev1.ListUpdatesRequest{})
	for _, u := range out.GetUpdates() {
		r := fromProto(u.GetRange())
		if extent.Start == 0 || r.Start < extent.Start {
			extent.Start = r.Start
		}

		extent.End = max(extent.End, r.End)
	}
	return extent, err
}

// Union sorts ranges and merges those that overlap or touch.
func Union(ranges []evidence.Range) (merged []evidence.Range) {
	slices.SortFunc(ranges, func(a, b evidence.Range) int { return cmp.Compare(a.Start, b.Start) })

	for _, r := range ranges {
		if last := len(merged) - 1; last >= 0 && r.Start <= merged[last].End {
			merged[last].End = max(merged[last].End, r.End)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// changed reports whether r has been written since a revision.
func (c *collection) changed(source evidencev1.Source, r evidence.Range, revision uint64) bool {
	return slices.ContainsFunc(c.updates.GetUpdates(), func(u *evidencev1.Update) bool {
		return u.GetSource() == source && u.GetRevision() > revision && fromProto(u.GetRange()).Overlaps(r)
	})
}

// complete returns Snapshot.Complete: the end of the data in the range, limited by the watermark
// while the range is being written. The watermark alone is not sufficient, because it continues past
// the end of a replay and moves back when an older recording follows.
func (c *collection) complete(now time.Time) evidence.Time {
	end, limit := c.Range.Start, c.Range.End
	for _, u := range c.updates.GetUpdates() {
		if written := fromProto(u.GetRange()); written.Overlaps(c.Range) && u.GetSource() != evidencev1.Source_SOURCE_STORED_TRACES {
			end = max(end, written.End)
			if now.Sub(time.UnixMicro(int64(u.GetRevision()))) < SettleTime {
				limit = min(limit, max(c.Range.Start, evidence.Time(c.updates.GetWatermark())))
			}
		}
	}
	return min(end, limit)
}

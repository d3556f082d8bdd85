package embedded

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/groupby"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// needsOnlyRows reports whether traceRows have all fields of an aggregation.
func needsOnlyRows(q *tracestore.Query, by *tracestore.Grouping) bool {
	needsStatusOfService := q.Service != "" && q.Status != assemblyv1.StatusFilter_STATUS_FILTER_UNSPECIFIED
	if needsStatusOfService || q.Operation != "" {
		return false
	}
	return by.Traces && !by.HasAttributes() && q.FiltersOnlyTraces()
}

// alignToPeriods moves the keys of Store.ranges so that the ranges consist of whole periods.
func alignToPeriods(keys [][]byte) (aligned [][]byte) {
	for i, key := range keys {
		switch {
		case len(key) == 1: // a bound of all summaries
		case i == 0:
			key = periodOfKey(key).firstKey()
		default:
			key = periodOfKey(key).endKey()
		}

		if i == 0 || bytes.Compare(aligned[len(aligned)-1], key) < 0 {
			aligned = append(aligned, key)
		}
	}
	return aligned
}

// countPeriods aggregates the traces in [from, to), which consists of whole periods.
func (a *aggregator) countPeriods(ctx context.Context, from, to []byte) (err error) {
	it, err := a.snapshot.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()

	for it.First(); it.Valid() && ctx.Err() == nil; {
		if len(it.Key()) != summaryKeyBytes {
			return model.ErrCorruptSummary
		}

		p := periodOfKey(it.Key())

		if rows := a.store.rows.get(p); rows != nil {
			a.countRows(rows)
			it.SeekGE(p.endKey())
		} else if err := a.countSummaries(ctx, it, p); err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), it.Error())
}

// countSummaries aggregates and caches the period at whose first summary it is, and moves it past that period.
func (a *aggregator) countSummaries(ctx context.Context, it *pebble.Iterator, p period) error {
	a.builder.reset()

	isWhole := true

	for end := p.endKey(); it.Valid() && bytes.Compare(it.Key(), end) < 0; it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}

		if err := a.parseRecord(it.Key(), value); err != nil {
			return err
		}

		if a.builder.isFull() {
			if err := ctx.Err(); err != nil {
				return err
			}

			a.countRows(&a.builder.traceRows)
			a.builder.reset()

			isWhole = false
		}

		a.builder.add(&a.summary)
	}

	a.countRows(&a.builder.traceRows)

	if isWhole && it.Error() == nil {
		a.store.rows.put(p, a.builder.finish())
	}
	return nil
}

// selectedRoot is a traceRoot that may match the query.
type selectedRoot struct {
	serviceID, operation []byte
	status               uint8
	trace                filter.Trace
}

// countRows aggregates the matching rows.
func (a *aggregator) countRows(t *traceRows) {
	q := a.query

	roots := make([]*selectedRoot, len(t.roots))
	for i := range t.roots {
		roots[i] = selectRoot(q, &t.roots[i])
	}

	services := make([]bool, len(t.services))
	for i, service := range t.services {
		services[i] = entity.MatchService(q.Service, service)
	}

	for i, row := range t.rows {
		root := roots[row.root]
		if root == nil || !q.MatchesTimes(row.start, row.duration) || !t.hasService(i, services) {
			continue
		}

		root.trace.Duration = row.duration
		if !q.MatchesTrace(&root.trace) {
			continue
		}

		o := model.SpanOutline{Start: row.start, Duration: uint64(row.duration), Status: root.status}
		a.key = a.by.AppendKey(a.key[:0], root.serviceID, root.operation, &o, nil)
		a.table.Add(a.key, &groupby.Sample{Weight: row.weight, Duration: o.Duration, Failed: o.Status == otlp.StatusError})
	}
}

// selectRoot returns nil if q excludes the tenant or the outcome of root.
func selectRoot(q *tracestore.Query, root *traceRoot) *selectedRoot {
	if root.tenant != q.Tenant || !tracestore.StatusMatches(q.Status, root.failed) {
		return nil
	}

	selected := &selectedRoot{
		serviceID: []byte(root.serviceID), operation: []byte(root.operation),
		trace: filter.Trace{RootName: root.operation, RootService: entity.ServiceName(root.serviceID)},
	}

	if root.failed {
		selected.status = otlp.StatusError
	}
	return selected
}

package flush

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// storageKey returns the key under which t is stored and the existing summary. For a new trace it
// returns the key with tracestore.ErrNotFound.
func (fl *Flusher) storageKey(ctx context.Context, t *livetraces.Trace, now time.Time) (model.TraceKey, *model.TraceSummary, error) {
	key := t.Key()
	for range model.MaxReuses {
		summary, err := fl.stored.Summary(ctx, key)
		if err != nil || !startsAfterGap(summary, t) {
			return key, summary, err
		}

		next := model.TraceKey{Tenant: t.Tenant, ID: model.SuccessorID(key.ID)}
		if _, err := fl.stored.Summary(ctx, next); errors.Is(err, tracestore.ErrNotFound) {
			f, reused, err := fl.collision(ctx, t, key)
			if err != nil || !reused {
				return key, summary, err
			}

			f.Detail += fmt.Sprintf("; the second is stored as trace %s", next.ID)
			fl.report(t.Tenant, now, f)
			return next, nil, tracestore.ErrNotFound
		}

		key = next
	}

	summary, err := fl.stored.Summary(ctx, key)
	return key, summary, err
}

// startsAfterGap reports whether t started more than model.ReuseGap after the stored trace ended.
func startsAfterGap(stored *model.TraceSummary, t *livetraces.Trace) bool {
	end := stored.Start().Add(stored.Proto.GetDuration().AsDuration())
	return time.Unix(int64(t.StartSeconds()), 0).Sub(end) > model.ReuseGap
}

// collision reports whether t is a different trace from the one stored under key.
func (fl *Flusher) collision(ctx context.Context, t *livetraces.Trace, key model.TraceKey) (f control.Fault, reused bool, err error) {
	_, combined, err := tracestore.ReadView(ctx, fl.stored, key)
	if err != nil {
		return f, false, err
	}
	if t.Opened-int64(combined.Received()) <= int64(model.ReuseGap) {
		return f, false, nil // possibly just clock skew
	}

	all, sources := slices.Clone(combined.Entries), combined.Sources
	for _, e := range t.Entries {
		e.Part += int32(len(sources))
		all = append(all, e)
	}
	combined.Reset(slices.Concat(sources, fl.view.Sources), all)
	f, reused = combined.ReuseFault(key.ID)
	return f, reused, nil
}

// rewriteID replaces the original trace ID with f.Trace in the spans and their links.
func rewriteID(f *tracestore.Fragment, from id.Trace) {
	if f.Trace == from {
		return
	}

	f.Summary.Proto.ReusedTraceId = from.String()
	f.Spans.Request = bytes.ReplaceAll(f.Spans.Request, from[:], f.Trace[:])
}

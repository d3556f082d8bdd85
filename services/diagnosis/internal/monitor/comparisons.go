package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// maxComparisons limits the comparisons that a tenant keeps. Each open incident needs one.
const maxComparisons = 32

// comparisons keeps the facts of the periods whose telemetry has arrived. Most analyses of an incident rank the same
// period as the one before. It is safe for concurrent use, because an explanation may outlive its analysis.
type comparisons struct {
	mu sync.Mutex // guards kept
	// kept has the most recently used comparison last.
	kept []*rca.Comparison
}

func (c *comparisons) get(q rca.Query) *rca.Comparison {
	c.mu.Lock()
	defer c.mu.Unlock()

	at := slices.IndexFunc(c.kept, func(kept *rca.Comparison) bool { return kept.Query.Equal(q) })
	if at < 0 {
		return nil
	}

	found := c.kept[at]
	c.kept = append(slices.Delete(c.kept, at, at+1), found)

	return found
}

func (c *comparisons) put(found *rca.Comparison) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.kept = append(c.kept, found)
	c.kept = slices.Delete(c.kept, 0, max(0, len(c.kept)-maxComparisons))
}

// forget removes the comparisons of the periods to which a range was written.
func (c *comparisons) forget(written evidence.Range) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.kept = slices.DeleteFunc(c.kept, func(kept *rca.Comparison) bool { return kept.Query.Period.Overlaps(written) })
}

// factSource returns the source of the facts for the explanations of a task. An explanation without them has the charges.
func (t *taskRun) factSource(ctx context.Context) rca.FactSource {
	kept, end := &t.state.comparisons, t.task.Range.End

	var until time.Time
	if t.isStop {
		until = end.UTC()
	}

	return func(q rca.Query) *rca.Comparison {
		if found := kept.get(q); found != nil && q.Period.End <= end {
			return found
		}

		found, err := t.deps.Facts.Compare(ctx, q, until)
		if err != nil {
			t.deps.Log.Debug("a diagnosis has no facts", "tenant", t.task.Tenant, "error", err)
			return nil
		}

		if end.Sub(q.Period.End) >= eventtime.ExportDelay {
			kept.put(found)
		}

		return found
	}
}

package diff

import (
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// SignLookback is the time before the start of an incident in which FirstSign searches. Requests that wait for a timeout fail
// about that long after their fault has begun.
const SignLookback = 15 * time.Second

// FirstSign returns the start of the first window of some rows before in.Period in which an entity in scope has an error, a
// warning or a stalled span that the baseline lacks. A new routine log line counts only in the last window, because healthy
// systems have many. Without such a window, or if in.Scope selects nothing, it returns the start of the period.
func FirstSign(in Input, earlier []*summary.Row, table *identity.Table) int64 {
	type sign struct {
		sender  *identity.Entity
		role    summary.Role
		measure summary.Measure
		ending
	}

	in.Rows = earlier

	c := &comparison{Input: &in, table: table}
	if err := c.selectRows(); err != nil || !c.hasBaseline() {
		return in.Period.Start
	}

	first := in.Period.Start
	signOf := func(r *row) sign { return sign{r.sender, r.Role, r.Measure, r.ending()} }

	for _, rows := range [][]*row{filter(c.spans, (*row).hasError), c.stalled, c.logs} {
		for s, g := range groupBy(rows, signOf).all {
			isNew := g.now.Count > 0 && g.before.Count == 0
			isRoutine := s.role == summary.Log && s.outcome == summary.OK

			if isNew && (!isRoutine || g.onset() >= in.Period.Start-eventtime.Step.Milliseconds()) {
				first = min(first, g.onset())
			}
		}
	}

	return first
}

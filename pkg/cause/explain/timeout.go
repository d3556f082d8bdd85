package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
)

// assignShortTimeouts gives a caller the harm of its calls that time out within their usual time. Their target has not changed.
func (c *Case) assignShortTimeouts() {
	for _, f := range c.Facts {
		if f.IsEarly && f.Caller != "" && f.IsClear() && fact.IsDeadlineExceeded(f.Quote) && !c.hasUnfinishedRequests(f.Entity) {
			f.Text += fmt.Sprintf(" %s is not slower than before.", entity.ServiceName(f.Entity))
			c.assignToCaller(f.Caller, f.Entity)
		}
	}
}

// hasUnfinishedRequests reports whether requests hang in a service. They have no spans yet, so the service looks as fast as before.
func (c *Case) hasUnfinishedRequests(id string) bool {
	return slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		return f.Symptom == fact.Unfinished && (f.Entity == id || f.Caller == id)
	})
}

// assignToCaller turns the timeouts of the calls between two services into symptoms of the caller.
func (c *Case) assignToCaller(caller, callee string) {
	isSlower := slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool {
		return f.Source == fact.Spans && f.Entity == callee && f.IsDelay() && f.IsClear()
	})

	for _, f := range c.Facts {
		if f.Entity != callee {
			continue
		}

		isTimeout := f.Caller == caller && fact.IsDeadlineExceeded(f.Quote)

		// The time of each retry is charged to the callee, although it is as fast as usual.
		isRetryTime := f.Source == fact.Ledger && f.IsDelay() && cmp.Or(f.Caller, caller) == caller && !isSlower

		if isTimeout || isRetryTime {
			f.Symptom = fact.ShortTimeout
			f.Entity = caller
			f.Caller = ""
			f.Callee = callee
		}
	}
}

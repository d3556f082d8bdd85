package follow

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/migrate"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// After an upgrade, the loop learns from the learningTime before the open incidents, but goes back at most maxCatchUp.
	learningTime = time.Hour
	maxCatchUp   = 6 * time.Hour
	// adoptionTime is the time after an upgrade in which an open incident of the earlier version waits for its alerts.
	adoptionTime = 2 * time.Minute
)

// loadPosition reads the position of the tenant. If it has none but has incidents, an earlier version has judged its stored
// telemetry. The loop then only learns from the end of that.
func (b *batch) loadPosition(loop *evidencev1.LoopPosition) (err error) {
	var isStored bool

	if b.position, isStored, err = b.deps.Store.Position(b.tenant); err != nil || isStored || len(b.view.Entries) == 0 {
		return err
	}

	end := min(loop.GetStored(), b.deps.Now().UnixMilli())
	start := end

	for _, e := range b.view.Entries {
		if e.Ongoing {
			start = min(start, int64(e.Fault.Start))
		}
	}

	b.position = store.Position{Applied: max(1, start-learningTime.Milliseconds(), end-maxCatchUp.Milliseconds()), Inherited: end}

	return b.deps.Store.Advance(b.tenant, b.view, nil, b.position)
}

// findInherited returns the open incident of an earlier version that already has the harm of an alert, or nil.
func (s *step) findInherited(a *alert.Alert) *change {
	if a.Start > s.position.Inherited {
		return nil
	}

	for _, c := range s.active {
		i := c.incident()
		isAffected := func(id string) bool { return slices.Contains(i.GetServiceIds(), id) }

		// A notice would lower a page, and end it.
		isComparable := a.Pages() == (i.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO)

		if len(c.alerts) == 0 && !c.isTouched && report.IsOpen(i) && isComparable && slices.ContainsFunc(a.Parties(), isAffected) {
			c.hadPaged = a.Pages()
			c.isInherited = true
			c.alerts = migrate.Alerts(i, s.Time)

			return c
		}
	}

	return nil
}

// endInherited resolves an open incident of an earlier version once it is clear that no alert continues it.
func (s *step) endInherited(c *change) {
	if report.IsOpen(c.incident()) && since(s.position.Inherited, s.Time) >= adoptionTime {
		s.end(c)
	}
}

// replaceMigrated removes the migrated alerts that a continues, because a counts their requests again. It returns a with their
// severity.
func (c *change) replaceMigrated(a *alert.Alert) *alert.Alert {
	var kept incident.Group

	continued := *a

	for _, old := range c.alerts {
		isSameHarm := old.ServiceID == a.ServiceID && old.Name == a.Name && old.Kind == a.Kind
		if !migrate.IsMigrated(old) || !isSameHarm {
			kept = append(kept, old)
			continue
		}

		continued.Severity = max(continued.Severity, old.Severity)
	}

	if len(kept) == len(c.alerts) {
		return a
	}

	c.alerts = kept

	return &continued
}

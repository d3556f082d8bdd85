package follow

import (
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
)

// findUndone returns the incident whose harm has returned in c, because an edit in a scene has undone its remediation. It
// adds that edit to the incident. It returns nil if there is none.
func (s *step) findUndone(c *change, scene *evidence.Snapshot) (*change, error) {
	ranges := lifecycle.RemediatedRanges(scene)

	for _, e := range s.view.Entries {
		if !slices.ContainsFunc(ranges, e.Fault.Overlaps) || e.ID == c.incident().GetId() {
			continue
		}

		earlier, err := s.activate(e.ID)
		if err != nil {
			return nil, err
		}

		hasSameHarm := slices.ContainsFunc(earlier.alerts, func(old *alert.Alert) bool {
			return slices.ContainsFunc(c.alerts, func(a *alert.Alert) bool { return a.Subject == old.Subject })
		})

		if lifecycle.FollowsUndo(earlier.record, c.incident(), evidence.Time(s.Time), hasSameHarm) {
			earlier.touch()
			lifecycle.AddUndos(earlier.record, scene.Edits)

			return earlier, nil
		}
	}

	return nil, nil
}

package evidence

import "time"

// Drop is a period in which an instance of a service dropped spans.
type Drop struct {
	Entity string `json:"entity"`
	Range  Range  `json:"range"`
}

// DropTime returns the time within r for which a service dropped spans.
func (s *Snapshot) DropTime(entity string, r Range) (total time.Duration) {
	for _, d := range s.Drops {
		if d.Entity == entity {
			total += max(0, min(d.Range.End, r.End).Sub(max(d.Range.Start, r.Start)))
		}
	}
	return total
}

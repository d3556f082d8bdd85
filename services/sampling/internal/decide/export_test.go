package decide

import "time"

// Horizon returns the time of the newest evicted decision, or the zero time. Unknown traces that
// started at or before it are treated as expired.
func (s *State) Horizon() time.Time {
	if s.horizon == 0 {
		return time.Time{}
	}
	return time.Unix(0, s.horizon).UTC()
}

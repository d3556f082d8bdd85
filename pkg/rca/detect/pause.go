package detect

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// minPause is the shortest time without requests that is recorded.
const minPause = 20 * time.Second

func (s *State) addPause(r evidence.Range) {
	if r.Duration() >= minPause {
		s.Pauses = withExcursion(s.Pauses, Excursion{Range: r, Size: r.Duration().Seconds()})
	}
}

// OrdinaryPause returns how long the tenant has repeatedly been without any request: the third longest recent
// pause, because the longest may have been outages. It is 0 for steady traffic.
func (s *State) OrdinaryPause() time.Duration {
	const rank = 3

	if len(s.Pauses) < rank {
		return 0
	}
	return s.Pauses[rank-1].Range.Duration()
}

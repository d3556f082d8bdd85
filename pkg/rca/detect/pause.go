package detect

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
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
//
// Sparse traffic has not shown its night before it is a day old. Its longest pause counts until then.
func (s *State) OrdinaryPause() time.Duration {
	const outages = 2

	age := s.Time.Sub(s.Since)
	observed := age

	for _, p := range s.Pauses[:min(len(s.Pauses), outages)] {
		observed -= p.Range.Duration()
	}

	isSparse := observed > 2*time.Duration(s.Windows)*baseline.Resolution

	switch {
	case isSparse && age < day && len(s.Pauses) > 0:
		return s.Pauses[0].Range.Duration()
	case len(s.Pauses) > outages:
		return s.Pauses[outages].Range.Duration()
	}

	return 0
}

package history

// shares records how many of a window's requests are within the range of their instance. Operations,
// edges and load have no instance label, so the same share of them is included.
type shares map[shareKey]*share

// shareKey selects the requests of one outcome, so that an instance's errors follow its own range.
type shareKey struct {
	service string
	time    int64
	failed  bool
}

type share struct{ included, total float64 }

// add adds the requests of an instance with the given range.
func (sh shares) add(s *series, in interval) {
	for _, inc := range s.GetIncrements() {
		sum := entry(sh, shareKey{senderOf(s), inc.GetTime(), isFailed(s)})
		sum.total += inc.GetCount()
		if in.contains(inc.GetTime()) {
			sum.included += inc.GetCount()
		}
	}
}

// apportion scales the increments of s. Windows without requests are included if in contains them.
func (sh shares) apportion(s *series, in interval) {
	kept := s.GetIncrements()[:0]
	for _, inc := range s.GetIncrements() {
		if f := sh.factor(s, inc.GetTime(), in); f > 0 {
			scale(inc, f)
			kept = append(kept, inc)
		}
	}

	s.Increments = kept
}

func (sh shares) factor(s *series, t int64, in interval) float64 {
	for _, failed := range []bool{isFailed(s), !isFailed(s)} {
		if sum := sh[shareKey{senderOf(s), t, failed}]; sum != nil && sum.total > 0 {
			return sum.included / sum.total
		}
	}
	if in.contains(t) {
		return 1
	}
	return 0
}

func scale(inc *increment, factor float64) {
	inc.Count *= factor
	if d := inc.GetDistribution(); d != nil {
		d.Sum *= factor
		d.ZeroCount *= factor
		for i := range d.GetBucketCounts() {
			d.BucketCounts[i] *= factor
		}
	}
}

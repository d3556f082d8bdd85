package recording

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/skew"
)

// Align corrects clock skew in traces, which must be sorted by start. Offsets are estimated from
// the calls in earlier traces or, if that determines more of them, in later ones. The remaining
// offsets are guessed from each trace.
func Align(traces []*Trace) {
	backward := slices.Clone(traces)
	slices.Reverse(backward)

	for _, all := range [][]*Trace{traces, backward} {
		estimator := skew.New(skew.Limits{Hosts: 1 << 16, Pairs: 1 << 18})
		for _, t := range all {
			clocks.Observe(estimator, &t.original, time.Time{})
			if found := clocks.Estimate(estimator, &t.original, time.Time{}); countKnown(found) > countKnown(t.Clocks) {
				t.Clocks = found
			}
		}
	}

	for _, t := range traces {
		t.Clocks = append(t.Clocks, clocks.ByHost(t.Clocks).Guess(&t.original)...)
		t.Tree, t.guessed = clocks.ByHost(t.Clocks).Align(&t.original)
	}
}

func countKnown(all []clocks.HostOffset) (n int) {
	for _, r := range all {
		if r.Status == skew.Known {
			n++
		}
	}
	return n
}

func (t *Trace) host(i int32) []byte { return clocks.Host(t.Spans[i].Request, t.Spans[i].Resource) }

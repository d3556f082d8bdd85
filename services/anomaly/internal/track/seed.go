package track

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// Seed starts a new Track from the baseline of the peer that is closest to its first point. Peers are
// the same series of other instances. Seed does nothing if their levels differ by more than a factor
// of two, because the series is then specific to each instance. It overwrites peers.
func (t *Track) Seed(first detect.Point, peers []*Track) {
	peers = slices.DeleteFunc(peers, func(p *Track) bool { return p.Kind() != t.Kind() || !p.establishedAt(first.At) })
	if len(peers) == 0 {
		return
	}

	distance := func(p *Track) float64 { return math.Abs(p.level() - first.Value) }
	closest := slices.MinFunc(peers, func(a, b *Track) int { return cmp.Compare(distance(a), distance(b)) })
	for _, p := range peers {
		if a, b := p.level(), closest.level(); math.Abs(a-b) > min(math.Abs(a), math.Abs(b)) {
			return
		}
	}

	closest.untrim()

	t.state.First = first.At
	t.detector = t.cfg.newDetector()
	t.detector.Seed(closest.detector)
}

func (t *Track) level() float64 {
	expected, _ := t.detector.Expected()
	return expected
}

// establishedAt reports whether t has a baseline that began at least nine intervals before at and was
// last updated around that time.
func (t *Track) establishedAt(at int64) bool {
	overdue := t.overdueAfter()
	return t.HasBaseline() && at-t.First() >= 3*overdue && max(at-t.Last(), t.Last()-at) <= int64(time.Hour)+overdue
}

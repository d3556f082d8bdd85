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

	seeded := state{summary: summary{First: first.At}, detector: t.cfg.newDetector()}
	closest.untrim(&closest.head)
	seeded.detector.Seed(closest.head.detector)

	t.cfg.Workspace.free(&t.checkpoint.slot)
	t.checkpoint = t.newCheckpoint(&seeded)
	t.stale = true
}

func (t *Track) level() float64 {
	expected, _ := t.head.detector.Expected()
	return expected
}

// establishedAt reports whether t has a baseline that began at least nine intervals before at and was
// last updated around that time.
func (t *Track) establishedAt(at int64) bool {
	overdue := t.Due() - t.Last() // three intervals
	return t.HasBaseline() && at-t.head.First >= 3*overdue && max(at-t.Last(), t.Last()-at) <= int64(time.Hour)+overdue
}

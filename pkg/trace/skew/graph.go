package skew

import (
	"cmp"
	"slices"
	"time"
)

// Clock describes a host's clock.
type Clock struct {
	Host string
	// Offset is relative to the reference host.
	Offset
	// Calls counts the calls involving the host, and Seen is when it was last active.
	Calls uint64
	Seen  time.Time
}

// Clocks returns the reference host and every host's current offset from it, sorted by name. An
// empty reference selects the host with the most peers. The returned reference is empty if it is
// unknown.
func (est *Estimator) Clocks(reference string, now time.Time) (string, []Clock) {
	est.mu.Lock()
	clocks := make([]Clock, len(est.hosts))
	for name, h := range est.ids {
		clocks[h] = Clock{Host: name, Seen: est.hosts[h].seen}
	}

	peers := make([]int, len(est.hosts))
	edges := make([]edge, 0, len(est.pairs))
	for key, l := range est.pairs {
		edges = append(edges, edge{key, l.offset(l.latest + int64(now.Sub(l.seen)))})
		for _, h := range []Host{key.a, key.b} {
			peers[h]++
			clocks[h].Calls += l.calls
		}
	}

	from, known := est.ids[reference]
	est.mu.Unlock()

	if reference == "" {
		// A host with more peers is preferred, then one with a lower name.
		isPreferred := func(a, b Host) bool {
			if peers[a] != peers[b] {
				return peers[a] > peers[b]
			}
			return clocks[a].Host < clocks[b].Host
		}

		for h := range clocks {
			if !known || isPreferred(Host(h), from) {
				from = Host(h)
				known = clocks[h].Host != ""
			}
		}
	}

	if known {
		reference = clocks[from].Host
		for h, o := range propagate(len(clocks), edges, from) {
			clocks[h].Offset = o
		}
	} else {
		reference = ""
	}

	clocks = slices.DeleteFunc(clocks, func(c Clock) bool { return c.Host == "" })
	slices.SortFunc(clocks, func(x, y Clock) int { return cmp.Compare(x.Host, y.Host) })
	return reference, clocks
}

// edge is the offset of b from a.
type edge struct {
	pair
	Offset
}

// propagate returns the offsets of n hosts from a reference along the paths of least uncertainty
// (Bellman-Ford). If an edge contradicts these paths, its less certain endpoint and all hosts
// reached through it are Inconsistent.
func propagate(n int, edges []edge, from Host) []Offset {
	at, via := make([]Offset, n), make([]Host, n)
	at[from], via[from] = Zero(), from
	for changed := true; changed; {
		changed = false
		reach := func(a, b Host, o Offset) {
			if combined := at[a].Add(o); b != from && combined.better(at[b]) {
				at[b] = combined
				via[b] = a
				changed = true
			}
		}

		for _, e := range edges {
			reach(e.a, e.b, e.Offset)
			reach(e.b, e.a, e.Negate())
		}
	}

	wrong := make([]bool, n)
	for _, e := range edges {
		if combined := at[e.a].Negate().Add(at[e.b]); combined.contradicts(e.Offset) {
			wrong[e.a] = wrong[e.a] || at[e.a].width() >= at[e.b].width()
			wrong[e.b] = wrong[e.b] || at[e.b].width() >= at[e.a].width()
		}
	}

	wrong[from] = false
	for h := range at {
		for k := Host(h); at[h].Status == Known && k != from; k = via[k] {
			if wrong[k] {
				at[h] = Offset{Status: Inconsistent}
			}
		}
	}
	return at
}

func (o Offset) width() time.Duration { return o.Upper - o.Lower }

// better reports whether o is more informative than p.
func (o Offset) better(p Offset) bool {
	switch o.Status {
	case Known:
		return p.Status != Known || o.width() < p.width()
	case Inconsistent:
		return p.Status == Unknown
	default:
		return false
	}
}

func (o Offset) contradicts(p Offset) bool {
	disjoint := o.Upper < p.Lower || p.Upper < o.Lower
	return o.Status == Known && p.Status == Known && disjoint
}

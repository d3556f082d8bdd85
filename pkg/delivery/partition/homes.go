package partition

import "github.com/triflow/triflow/pkg/delivery/balance"

// Shares is in how many parts a log is divided, and so how many processes can have a part of it. It must never change: the
// senders in the books of receivers are named by it.
const Shares = 12

// homes gives each share the process that it belongs to, by its place among names: equally many to each, or one more. It
// is rendezvous hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2018), so that few shares move when the
// processes change. Every sender that knows the same processes agrees.
func homes(names []string) [Shares]int {
	all, least, more := balance.NewConsistent(names), Shares/len(names), Shares%len(names)
	load, room := make([]int, len(names)), make([]int, 0, len(names))
	var out [Shares]int
	for share := range out {
		room = room[:0]
		for i, n := range load {
			if n < least || n == least && more > 0 {
				room = append(room, i)
			}
		}
		at := all.PickFor(room, uint64(share))
		if load[at] == least {
			more--
		}
		load[at]++
		out[share] = at
	}
	return out
}

// substitutes gives each share its home, or one of the healthy processes while that is not. If none is healthy all stay at
// home: the probes may be wrong.
func substitutes(names []string, healthy func(i int) bool) [Shares]int {
	out := homes(names)
	var up []int
	for i := range names {
		if healthy(i) {
			up = append(up, i)
		}
	}
	if len(up) == 0 {
		return out
	}
	all := balance.NewConsistent(names)
	for share, at := range out {
		if !healthy(at) {
			out[share] = all.PickFor(up, uint64(share))
		}
	}
	return out
}

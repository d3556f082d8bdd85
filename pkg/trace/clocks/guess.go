package clocks

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// minDisplacement is the distance from its parent above which one span is evidence of skew. Imprecise
// instrumentation causes smaller ones on synchronized hosts.
const minDisplacement = 100 * time.Millisecond

// Guess returns offsets for the hosts of t that c lacks, or nil if none of them shows skew. If c is
// empty, the reference host comes first. Like Jaeger's clock skew adjuster, it centers the first span
// of a host in its parent if it cannot have run at its recorded time. Other hosts get the offset zero.
func (c Clocks) Guess(t *Trace) []HostOffset {
	if !t.hasDisplacedSpan() {
		return nil
	}

	var guesses []HostOffset
	all := Clocks{}
	maps.Copy(all, c)

	for queue := slices.Concat(t.Tree.Roots, t.Tree.Tops); len(queue) > 0; queue = append(queue[1:], t.Tree.Children(queue[0])...) {
		i, host := queue[0], t.HostName(queue[0])
		if _, ok := all[host]; ok {
			continue
		}

		var parentAhead time.Duration
		if parent := t.Tree.Parent[i]; parent != tree.None && all[t.HostName(parent)].ExcludesZero() {
			parentAhead, _ = all[t.HostName(parent)].Midpoint()
		}

		all[host] = t.guessOffset(i, parentAhead)
		guesses = append(guesses, HostOffset{host, all[host]})
	}

	if !ByHost(guesses).HasSkew() {
		return nil
	}

	return guesses
}

// hasDisplacedSpan reports whether a span cannot have run at its recorded time.
func (t *Trace) hasDisplacedSpan() bool {
	for _, i := range t.Tree.Order {
		if t.guessOffset(i, 0).ExcludesZero() {
			return true
		}
	}
	return false
}

// guessOffset returns the offsets that place span i within its parent, whose clock is parentAhead. It
// returns zero unless the span starts before its parent, or serves an answered call that had already
// ended. Messages are exempt, because a consumer can start to poll before they are sent.
func (t *Trace) guessOffset(i int32, parentAhead time.Duration) skew.Offset {
	o := skew.Offset{Status: skew.Known, Guessed: true}
	p := t.Tree.Parent[i]
	if p == tree.None {
		return o
	}

	child, parent := &t.Spans[i], &t.Spans[p]
	untimed := child.Start == 0 || parent.Start == 0
	isMessage := child.Kind == tree.Consumer || parent.Kind == tree.Producer
	if untimed || isMessage {
		return o
	}

	delay := time.Duration(child.Start-parent.Start) + parentAhead
	waited := time.Duration(t.Tree.Duration(p))
	slack := waited - time.Duration(t.Tree.Duration(i))
	// A failed call was answered, and did not time out, if a failure of the server accounts for its duration.
	errorResponse := (child.Error || child.Failed) && slack < max(waited/2, minDisplacement)
	timedOut := parent.Failed && !errorResponse
	answered := t.Tree.Serves(i) && slack > 0 && !timedOut

	startsBeforeParent := delay < -minDisplacement
	startsAfterAnswer := answered && delay > waited+minDisplacement
	if startsBeforeParent || startsAfterAnswer {
		o.Lower, o.Upper = delay-max(slack, 0), delay
	}

	return o
}

package control

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Numbers of identical nested calls that constitute a loop. Calls that make progress differ in
// operation or arguments and do not count as repeats.
const (
	// Proxies on both sides double a call, and a callback through them doubles it again.
	requestRepeats = 5
	// Without recorded arguments, allow for recursion across services such as name resolution.
	noArgumentRepeats = 16
	// A long workflow may use the same queue for every step.
	messageRepeats = 24
	// Deeper than realistic data structures, but short of a stack overflow.
	recursionRepeats = 100
)

// loopDetector finds identical nested calls. It reuses its buffers.
type loopDetector struct {
	order []int32 // parents before their children
	depth []depth // by span

	stack  []int32             // depth-first stack; ^i marks a span whose children have been pushed
	last   map[signature]int32 // deepest ancestor with each signature
	visits []visit             // by span
}

// depth counts the spans from the top of the tree to a span, inclusive.
type depth struct{ all, received int32 }

// signature is equal for spans that make the same call.
type signature struct {
	service        int32
	kind           tree.Kind
	name, argument uint64
	noArgument     bool
}

// visit holds the number of ancestors with the same signature and the nearest of them.
type visit struct {
	signature
	repeats, previous int32
}

// find appends the trace's longest loop, if any.
func (l *loopDetector) find(t Trace, faults []Fault) []Fault {
	if !l.deepEnough(t.Tree()) {
		return faults
	}

	longest := l.walk(t)
	if longest == tree.None {
		return faults
	}
	return append(faults, l.explain(t, longest))
}

// deepEnough reports whether t could contain a loop. It cheaply rules out most traces.
func (l *loopDetector) deepEnough(t *tree.Tree) bool {
	if len(t.Spans) <= requestRepeats {
		return false
	}

	l.order = append(l.order[:0], t.Tops...)
	l.depth = slices.Grow(l.depth[:0], len(t.Spans))[:len(t.Spans)]
	deep := false
	for n := 0; n < len(l.order); n++ {
		i := l.order[n]
		d := depth{}
		if parent := t.Parent[i]; parent != tree.None {
			d = l.depth[parent]
		}
		d.all++
		if t.Spans[i].Kind.Receives() {
			d.received++
		}

		l.depth[i] = d
		deep = deep || d.received > requestRepeats || d.all > recursionRepeats
		l.order = append(l.order, t.Children(i)...)
	}
	return deep
}

// walk returns the deepest span of the longest loop, or tree.None.
func (l *loopDetector) walk(t Trace) int32 {
	if l.last == nil {
		l.last = make(map[signature]int32)
	}
	clear(l.last)

	tr := t.Tree()
	l.visits = slices.Grow(l.visits[:0], len(tr.Spans))[:len(tr.Spans)]
	clear(l.visits)
	l.stack = append(l.stack[:0], tr.Tops...)
	longest := tree.None
	for len(l.stack) > 0 {
		i := l.stack[len(l.stack)-1]
		if i < 0 { // subtree finished
			l.stack = l.stack[:len(l.stack)-1]
			l.leave(t, ^i)
			continue
		}

		l.stack[len(l.stack)-1] = ^i
		l.stack = append(l.stack, tr.Children(i)...)
		if l.enter(t, i) && (longest == tree.None || l.visits[i].repeats > l.visits[longest].repeats) {
			longest = i
		}
	}
	return longest
}

// enter visits span i and reports whether it reaches its repeat limit. Client and producer spans
// are skipped, because the receiving side is counted.
func (l *loopDetector) enter(t Trace, i int32) bool {
	at, sp := &l.visits[i], &t.Tree().Spans[i]
	at.previous = tree.None
	if sp.Kind.Sends() {
		return false
	}

	argument, known := t.Argument(i)
	at.signature = signature{service: sp.Service, kind: sp.Kind, name: xxhash.Sum64(t.Name(i)), argument: argument, noArgument: !known}
	if previous, ok := l.last[at.signature]; ok {
		at.repeats, at.previous = l.visits[previous].repeats+1, previous
	}

	l.last[at.signature] = i
	return at.repeats >= at.limit()
}

// leave undoes enter.
func (l *loopDetector) leave(t Trace, i int32) {
	switch at := &l.visits[i]; {
	case t.Tree().Spans[i].Kind.Sends():
	case at.previous == tree.None:
		delete(l.last, at.signature)
	default:
		l.last[at.signature] = at.previous
	}
}

func (s *signature) limit() int32 {
	switch {
	case s.kind == tree.Consumer:
		return messageRepeats
	case s.kind != tree.Server:
		return recursionRepeats
	case s.noArgument:
		return noArgumentRepeats
	}
	return requestRepeats
}

// explain returns the fault for the loop that ends at last.
func (l *loopDetector) explain(t Trace, last int32) Fault {
	tr := t.Tree()
	var spans []int32

	for i := last; i != tree.None && len(spans) < MaxSpans; i = l.visits[i].previous {
		spans = append(spans, i)
	}

	f := Fault{Location: locate(t, last), Trace: t.ID(), Spans: ids(t, spans)}
	via := ""
	for i := tr.Parent[last]; i != tree.None && i != l.visits[last].previous; i = tr.Parent[i] {
		if s := t.ServiceID(i); s != f.Service {
			f.Client, via = s, ", via "+s
			break
		}
	}

	repeats := l.visits[last].repeats
	switch tr.Spans[last].Kind {
	case tree.Server:
		f.Cause = RequestLoop
		f.Detail = fmt.Sprintf("%s %s received the same request %d more times while handling it%s", f.Service, f.Operation, repeats, via)
	case tree.Consumer:
		f.Cause = MessageLoop
		f.Detail = fmt.Sprintf("%s %s triggered the same message %d more times%s", f.Service, f.Operation, repeats, via)
	default:
		f.Cause = Recursion
		f.Detail = fmt.Sprintf("%s %s called itself %d times with the same arguments", f.Service, f.Operation, repeats)
	}
	return f
}

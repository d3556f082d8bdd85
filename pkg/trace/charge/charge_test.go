package charge

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// base is not a whole millisecond, so that no timestamp appears to be rounded.
const base, millisecond = 1e12 + 1, 1e6

// example is a trace whose first span is its entry.
type example struct {
	tree  []tree.Span
	spans []Span
}

func spanID(index int32) (s id.Span) {
	binary.BigEndian.PutUint64(s[:], uint64(index+1))
	return s
}

// add appends a span with times in milliseconds, and returns its index.
func (e *example) add(parent, service int32, start, end int, s Span) int32 {
	index := int32(len(e.spans))
	kinds := map[Role]tree.Kind{Internal: tree.Internal, Request: tree.Server, Wait: tree.Client}
	s.Entry = s.Entry || index == 0

	e.spans = append(e.spans, s)
	e.tree = append(e.tree, tree.Span{
		ID: spanID(index), Parent: spanID(parent), Service: service, Kind: kinds[s.Role],
		Start: uint64(base + start*millisecond), End: uint64(base + end*millisecond),
	})
	return index
}

func (e *example) divide() (*tree.Tree, []Share) {
	t := new(tree.Builder).Build(e.tree)
	return t, new(Divider).Divide(t, slices.Collect(t.PreOrder(t.Tops...)), e.spans)
}

func (e *example) milliseconds() (all []uint64) {
	_, shares := e.divide()
	for _, s := range shares {
		all = append(all, s.Nanos/millisecond)
	}
	return all
}

func (e *example) origin() int32 {
	_, shares := e.divide()
	return shares[0].Origin
}

func TestFailedCallAtTheEndOfItsRequestIsTheOrigin(t *testing.T) {
	var e example
	request := e.add(tree.None, 0, 0, 100, Span{Role: Request, Outcome: Failed})
	call := e.add(request, 0, 100, 100, Span{Role: Wait, Outcome: Failed})

	assert.Equal(t, call, e.origin())
}

func TestAwaitedJobHasTheTimeOfItsWaiter(t *testing.T) {
	for name, skew := range map[string]int{"same clock": 0, "clock ahead": 50, "clock behind": -5000} {
		var e example
		request := e.add(tree.None, 0, 0, 100, Span{Role: Request})
		enqueue := e.add(request, 0, 0, 0, Span{Role: Wait})
		job := e.add(enqueue, 1, skew+5, skew+95, Span{Role: Request, Awaited: true})
		e.add(job, 1, skew+10, skew+90, Span{Role: Wait})

		assert.Equal(t, []uint64{10, 0, 10, 80}, e.milliseconds(), name)
	}
}

func TestConcurrentCallsShareTheTime(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request})
	e.add(entry, 1, 10, 60, Span{Role: Wait})
	e.add(entry, 1, 30, 90, Span{Role: Wait})
	e.add(entry, 1, 40, 50, Span{Role: Wait})

	assert.Equal(t, []uint64{20, 20, 60, 0}, e.milliseconds())
}

func TestCallOutlivesItsMiddlewareSpan(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request})
	middleware := e.add(entry, 1, 0, 1, Span{Role: Internal})
	e.add(middleware, 1, 10, 90, Span{Role: Wait})

	assert.Equal(t, []uint64{20, 0, 80}, e.milliseconds())
}

func TestBackgroundCallIsNotCharged(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request})
	e.add(entry, 1, 10, 2000, Span{Role: Wait, Outcome: Failed})

	assert.Equal(t, []uint64{100, 0}, e.milliseconds())
	assert.Equal(t, tree.None, e.origin())
}

func TestRequestThatEndsWhenItsCallerGivesUpWaitedForItsCall(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 2010, Span{Role: Request, Outcome: Failed})
	call := e.add(entry, 1, 0, 2000, Span{Role: Wait, Outcome: Failed, Canceled: true})
	callee := e.add(call, 2, 0, 2000, Span{Role: Request})
	query := e.add(callee, 2, 10, 40000, Span{Role: Wait})

	assert.Equal(t, []uint64{10, 0, 10, 1990}, e.milliseconds())
	assert.Equal(t, query, e.origin())
}

func TestCalleeThatFailsAfterItsCallerGaveUpIsNotTheOrigin(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 1001, Span{Role: Request, Outcome: Failed})
	call := e.add(entry, 1, 0, 1000, Span{Role: Wait, Outcome: Failed})
	callee := e.add(call, 2, 1, 3600, Span{Role: Request, Outcome: Failed})
	query := e.add(callee, 2, 5, 3590, Span{Role: Wait})

	assert.Equal(t, query, e.origin())

	e.tree[callee].End = e.tree[call].End + millisecond
	e.tree[query].End = e.tree[call].End - millisecond
	assert.Equal(t, callee, e.origin(), "the caller has received the error")
}

func TestCalleeThatEndsItsSpanLateHasNotTimedOut(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 431, Span{Role: Request, Outcome: Failed})
	call := e.add(entry, 1, 1, 430, Span{Role: Wait, Outcome: Failed})
	callee := e.add(call, 2, 5, 507, Span{Role: Request, Outcome: Failed})
	query := e.add(callee, 2, 15, 50, Span{Role: Wait, Outcome: Failed})

	assert.Equal(t, query, e.origin())

	slow := e.add(callee, 2, 60, 500, Span{Role: Wait})
	assert.Equal(t, slow, e.origin(), "the callee has handled the error")
}

func TestRequestFailsBecauseOfAnErrorInASuccessfulResponse(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request, Outcome: Failed})
	call := e.add(entry, 1, 10, 50, Span{Role: Wait})
	callee := e.add(call, 2, 15, 45, Span{Role: Request, Outcome: Failed, Hidden: true})
	query := e.add(callee, 2, 20, 40, Span{Role: Wait, Outcome: Failed})

	assert.Equal(t, query, e.origin())

	e.add(entry, 1, 60, 90, Span{Role: Wait})
	assert.Equal(t, entry, e.origin(), "the request has continued after that error")
}

func TestHandledErrorEndsTheChainOfFailures(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request, Outcome: Failed})
	call := e.add(entry, 1, 10, 90, Span{Role: Wait})
	callee := e.add(call, 2, 20, 80, Span{Role: Request})
	e.add(callee, 2, 30, 70, Span{Role: Wait, Outcome: Failed})

	assert.Equal(t, entry, e.origin())
}

func TestFailureContinuesThroughACalleeThatDisconnects(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request, Outcome: Failed})
	call := e.add(entry, 1, 10, 90, Span{Role: Wait, Outcome: Failed})
	callee := e.add(call, 2, 20, 80, Span{Role: Request})
	query := e.add(callee, 2, 30, 70, Span{Role: Wait, Outcome: Failed})
	assert.Equal(t, query, e.origin())

	e.add(callee, 2, 71, 79, Span{Role: Wait})
	assert.Equal(t, call, e.origin(), "the callee has a fallback")
}

func TestFailedCallDegradesASuccessfulEntry(t *testing.T) {
	for outcome, want := range map[Outcome]Outcome{OK: Degraded, Rejected: OK} {
		var e example
		entry := e.add(tree.None, 1, 0, 100, Span{Role: Request})
		call := e.add(entry, 1, 10, 90, Span{Role: Wait, Outcome: outcome})
		callee := e.add(call, 2, 20, 80, Span{Role: Request, Outcome: outcome})
		e.add(callee, 2, 30, 70, Span{Role: Wait, Outcome: Failed})

		_, shares := e.divide()
		assert.Equal(t, want, shares[entry].Outcome)
	}
}

func TestCancellationIsChargedToTheSlowestSpan(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 1000, Span{Role: Request, Outcome: Failed, Canceled: true})
	slow := e.add(entry, 1, 0, 950, Span{Role: Wait})
	e.add(entry, 1, 950, 1000, Span{Role: Wait, Outcome: Failed, Canceled: true})

	assert.Equal(t, slow, e.origin())
}

func TestErrorInASuccessfulResponseReachesTheEntry(t *testing.T) {
	var e example
	entry := e.add(tree.None, 1, 0, 100, Span{Role: Request})
	call := e.add(entry, 1, 10, 90, Span{Role: Wait})
	callee := e.add(call, 2, 20, 80, Span{Role: Request, Outcome: Failed, Hidden: true})

	assert.Equal(t, callee, e.origin())
}

// drawCalls adds sequential calls to a request, each of which another service may answer.
func (e *example) drawCalls(t *rapid.T, request, service int32, start, end int) {
	for len(e.spans) < 30 && end-start > 6 && rapid.Bool().Draw(t, "call") {
		from := rapid.IntRange(start+1, end-5).Draw(t, "from")
		to := rapid.IntRange(from+4, end-1).Draw(t, "to")
		call := e.add(request, service, from, to, Span{Role: Wait})

		if rapid.Bool().Draw(t, "answered") {
			callee := e.add(call, service+1, from+1, to-1, Span{Role: Request})
			e.drawCalls(t, callee, service+1, from+1, to-1)
		}

		start = to
	}
}

func drawNested(t *rapid.T) *example {
	e := new(example)
	e.drawCalls(t, e.add(tree.None, 0, 0, 10_000, Span{Role: Request}), 0, 0, 10_000)
	return e
}

func TestSharesMatchTheCriticalPathOfNestedTraces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		built, shares := drawNested(t).divide()

		want := make([]uint64, len(shares))
		for _, s := range critical.Find(built, nil).Segments {
			want[s.Span] += s.End - s.Start
		}

		for i, s := range shares {
			require.Equal(t, want[i], s.Nanos, "span %d", i)
		}
	})
}

func TestSharesDoNotDependOnClocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := drawNested(t)
		want := e.milliseconds()

		offsets := rapid.SliceOfN(rapid.IntRange(-20_000, 20_000), 30, 30).Draw(t, "offsets")
		for i := range e.tree {
			s := &e.tree[i]
			s.Start += uint64(offsets[s.Service] * millisecond)
			s.End += uint64(offsets[s.Service] * millisecond)
		}

		require.Equal(t, want, e.milliseconds())
	})
}

func TestSharesOfAnyTraceAddUpToTheirEntries(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var e example
		for range rapid.IntRange(1, 20).Draw(t, "spans") {
			start := rapid.IntRange(0, 100).Draw(t, "start")
			e.add(rapid.Int32Range(-1, 21).Draw(t, "parent"), rapid.Int32Range(0, 2).Draw(t, "service"),
				start, start+rapid.IntRange(-1, 100).Draw(t, "duration"), Span{
					Role:     Role(rapid.IntRange(0, 2).Draw(t, "role")),
					Outcome:  Outcome(rapid.IntRange(0, 2).Draw(t, "outcome")),
					Entry:    rapid.IntRange(0, 5).Draw(t, "entry") == 5,
					Canceled: rapid.Bool().Draw(t, "canceled"),
				})
		}

		built, shares := e.divide()
		totals := map[int32]uint64{}
		for _, s := range shares {
			totals[s.Entry] += s.Nanos
		}

		require.Zero(t, totals[tree.None])

		for i, s := range e.spans {
			if !s.Entry {
				continue
			}

			require.Equal(t, built.Duration(int32(i)), totals[int32(i)])
			if s.Outcome != OK {
				require.EqualValues(t, i, shares[shares[i].Origin].Entry)
			}
		}
	})
}

package pipeline

import (
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Input is a request to process.
type Input struct {
	Signal otlp.Signal
	// Payload is a valid OTLP export request. Run does not modify it.
	Payload []byte
	// Items is the number of spans, log records or data points in Payload.
	Items  int
	Tenant string
	// Requests holds the item count of each request batched into Payload, or nil for a single
	// request. The step and time limits are multiplied by its length.
	Requests []int
	// To restricts the output to one destination and enables Output.Counts. If it is empty, all
	// destinations get output.
	To string
	// Elapsed returns the processing time so far. Nil disables the timeout.
	Elapsed func() time.Duration
}

// entry is an item being processed.
type entry struct {
	record.Item
	index  int32 // index in the request
	first  int32 // index of the pipeline that matched it, whose limits apply
	hops   int32
	edited bool
}

// budget is the remaining allowance for the items that one pipeline matched.
type budget struct {
	steps   int64
	timeout time.Duration
	calls   uint8
}

// run holds the reusable state of one call to Run.
type run struct {
	set       *Set
	batch     record.Batch
	view      expr.Record
	in        Input
	out       *Output
	budgets   []budget  // by pipeline
	inbox     [][]entry // by pipeline
	outbox    [][]entry // by destination
	budget    *budget   // of the current item
	items     []record.Item
	results   []itemResult // by index in the request
	acc       accumulators
	keptIndex int                // index that the current item gets if the stage keeps it
	moved     [3]map[int32]int32 // by level: old to new index of the groups edited in this stage
	path      []byte             // scratch buffer for maskWalker
}

func newRun(s *Set) *run {
	n := len(s.pipelines)
	return &run{set: s, budgets: make([]budget, n), inbox: make([][]entry, n), outbox: make([][]entry, len(s.destinations)), acc: newAccumulators()}
}

// Run processes a request and stores the result in out. It does not block, and the pipelines'
// limits bound its running time. If the signal has no pipelines, the payload goes to
// DefaultDestination unparsed; otherwise a request without items produces no output. An error wraps
// record.ErrMalformed and leaves out empty.
func (s *Set) Run(in Input, out *Output) error {
	*out = Output{Parts: out.Parts[:0], Counts: out.Counts[:0]}
	if len(s.bySignal[in.Signal]) == 0 {
		all := volume{in.Items, len(in.Payload)}
		s.received[in.Signal].add(all)
		s.unmatched[in.Signal].add(all)
		out.passThrough(&in)
		return nil
	}
	r := s.runs.Get().(*run)
	defer s.runs.Put(r)
	if err := r.batch.Parse(in.Signal, in.Payload); err != nil {
		return err
	}
	r.reset(in, out)
	var all volume
	for i := range r.batch.Items {
		all.add(r.batch.Items[i].Raw)
	}
	s.received[in.Signal].add(all)
	r.match()
	for _, p := range s.pipelines {
		if len(r.inbox[p.index]) > 0 {
			r.runPipeline(p, r.inbox[p.index])
		}
	}
	r.finish()
	r.countItems()
	return nil
}

func (r *run) reset(in Input, out *Output) {
	r.in, r.out = in, out
	r.results = append(r.results[:0], make([]itemResult, len(r.batch.Items))...)
	n := max(1, len(in.Requests))
	for i, p := range r.set.pipelines {
		r.budgets[i] = budget{steps: p.limits.steps * int64(n), timeout: p.limits.timeout * time.Duration(n)}
		r.inbox[i] = r.inbox[i][:0]
	}
	for i := range r.outbox {
		r.outbox[i] = r.outbox[i][:0]
	}
}

// match assigns each item to the first matching pipeline.
func (r *run) match() {
	for i, it := range r.batch.Items {
		e := entry{Item: it, index: int32(i)}
		r.bind(&e)
		r.assign(&e)
	}
}

func (r *run) assign(e *entry) {
	skipped := false // a pipeline had no budget left to evaluate its match
	for _, p := range r.set.bySignal[r.in.Signal] {
		r.budget = &r.budgets[p.index]
		matched, ok := true, r.charge(1)
		if ok && p.match != nil {
			matched, ok = r.evalCondition(p.match)
		}
		switch {
		case !ok && p.stages[0].redactionAhead:
			p.matched.add(volumeOf(e.Raw))
			p.stages[0].in.add(volumeOf(e.Raw))
			p.stages[0].dropped.add(volumeOf(e.Raw))
			r.drop(e, OverLimit)
			return
		case !ok:
			skipped = true
		case matched:
			e.first = p.index
			p.matched.add(volumeOf(e.Raw))
			r.inbox[p.index] = append(r.inbox[p.index], *e)
			return
		}
	}
	if skipped {
		r.out.Overrun++
	}
	r.set.unmatched[r.in.Signal].add(volumeOf(e.Raw))
	r.deliver(0, *e)
}

// runPipeline applies the stages of p to items.
func (r *run) runPipeline(p *pipeline, items []entry) {
	for _, s := range p.stages {
		items = r.stage(s, items)
	}
	for i := range items {
		r.deliver(0, items[i])
	}
}

// stage applies s to items and returns the kept ones, reusing the slice.
func (r *run) stage(s *stage, items []entry) []entry {
	for level := range r.moved {
		clear(r.moved[level])
	}
	r.acc.reset()
	var in, next, dropped, aggregated, bypassed volume
	kept := items[:0]
	for i := range items {
		e := items[i]
		size := volumeOf(e.Raw)
		in.add(e.Raw)
		r.budget, r.keptIndex = &r.budgets[e.first], len(kept)
		result := outcomeOverLimit
		if r.charge(1) {
			result = s.op.apply(r, &e)
		}
		switch {
		case result == outcomeKept:
			kept = append(kept, e)
		case result == outcomeDropped:
			r.drop(&e, Filtered)
			dropped.plus(size)
		case result == outcomeMerged:
			r.drop(&e, Aggregated)
			aggregated.plus(size)
		case result == outcomeOverLimit && s.redactionAhead:
			r.drop(&e, OverLimit)
			dropped.plus(size)
		case result == outcomeOverLimit:
			r.out.Overrun++
			bypassed.plus(size)
			r.deliver(0, items[i])
		}
	}
	if c, ok := s.op.(finalizer); ok {
		c.finalize(r, kept)
	}
	for i := range kept {
		next.add(kept[i].Raw)
	}
	s.in.add(in)
	s.next.add(next)
	s.dropped.add(dropped)
	s.aggregated.add(aggregated)
	s.bypassed.add(bypassed)
	return kept
}

// deliver queues an item for a destination.
func (r *run) deliver(destination int, e entry) {
	r.outbox[destination] = append(r.outbox[destination], e)
}

// enter queues an item for another pipeline, subject to the hop limit.
func (r *run) enter(p *pipeline, e entry) {
	e.hops++
	if e.hops <= r.set.pipelines[e.first].limits.hops {
		r.inbox[p.index] = append(r.inbox[p.index], e)
		return
	}
	first := p.stages[0]
	first.in.add(volumeOf(e.Raw))
	if first.redactionAhead {
		r.drop(&e, OverLimit)
		first.dropped.add(volumeOf(e.Raw))
		return
	}
	r.out.Overrun++
	first.bypassed.add(volumeOf(e.Raw))
	r.deliver(0, e)
}

// charge deducts steps from the current item's budget. It returns false if a limit is reached.
func (r *run) charge(steps int64) bool {
	b := r.budget
	// Reading the clock costs more than most steps, so do it every 64th call.
	if b.calls++; b.calls&63 == 1 && r.in.Elapsed != nil && r.in.Elapsed() > b.timeout {
		b.steps = 0
	}
	if b.steps < steps {
		b.steps = 0
		return false
	}
	b.steps -= steps
	return true
}

// bind makes e the subject of expressions.
func (r *run) bind(e *entry) { r.view.Bind(&r.batch, e.Item, r.in.Tenant) }

// evalCondition evaluates p for the bound item. ok is false if a pipeline limit or the expression
// cost limit was reached.
func (r *run) evalCondition(p *expr.Program) (matched, ok bool) {
	matched, steps, err := p.EvalBool(&r.view)
	return matched, r.chargeEval(steps, err)
}

// chargeEval charges an evaluation and counts it if it failed.
func (r *run) chargeEval(steps int64, err error) (ok bool) {
	if err != nil {
		r.out.Failed++
	}
	return r.charge(steps) && !errors.Is(err, expr.ErrCost)
}

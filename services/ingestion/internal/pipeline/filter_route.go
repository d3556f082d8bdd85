package pipeline

import (
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// filter drops items, span events or span links by a condition.
type filter struct {
	location
	when *expr.Program
	keep bool
}

func (c *compiler) filter(s otlp.Signal, cfg *filterConfig, f *configErrors) operation {
	allowed := maps.Clone(locations(s))
	maps.DeleteFunc(allowed, func(_ string, p location) bool { return p.level != noLevel })
	to, known := allowed[cfg.On]
	if !known {
		f.at("on").add("%q, want %s", cfg.On, oneOf(allowed))
	}
	switch {
	case cfg.Drop != nil && cfg.Keep == nil:
		return &filter{location: to, when: c.condition(s, to.on, cfg.Drop, f.at("drop"))}
	case cfg.Keep != nil && cfg.Drop == nil:
		return &filter{location: to, when: c.condition(s, to.on, cfg.Keep, f.at("keep")), keep: true}
	}
	f.add("exactly one of keep and drop is required")
	return &filter{}
}

func (f *filter) apply(r *run, e *entry) outcome {
	r.bind(e)
	if f.part != 0 {
		return f.filterNested(r, e)
	}
	matched, ok := r.evalCondition(f.when)
	switch {
	case !ok:
		return outcomeOverLimit
	case matched != f.keep:
		return outcomeDropped
	}
	return outcomeKept
}

// filterNested drops events or links and updates the span's dropped count.
func (f *filter) filterNested(r *run, e *entry) outcome {
	shape, dropped := r.batch.Shape(e.Item).Part(f.part), uint64(0)
	s := record.Splice{Message: e.Raw}
	for c := record.NewCursor(e.Raw); c.Next(); {
		if !c.Is(f.part) {
			continue
		}
		r.view.BindPart(c.Value, shape)
		matched, ok := r.evalCondition(f.when)
		if !ok {
			return outcomeOverLimit
		}
		if matched != f.keep {
			dropped++
			s.Remove(&c.Field)
		}
	}
	if dropped > 0 {
		a := messageEditor{}
		a.update(s.Result())
		a.addDropped(f.dropped, dropped)
		e.Raw, e.edited = a.message, true
	}
	return outcomeKept
}

// route removes items from the pipeline and sends them to every target.
type route struct {
	when *expr.Program // nil matches all items
	to   []target
}

// target is a pipeline, or a destination if pipeline is nil.
type target struct {
	pipeline    *pipeline
	destination int
	routed      counter
}

func (c *compiler) route(s otlp.Signal, cfg *routeConfig, f *configErrors) operation {
	r := &route{when: c.condition(s, expr.Items, cfg.When, f.at("when"))}
	if len(cfg.To) == 0 {
		f.at("to").add("empty, want 1 to %d names", maxEntries)
	}
	if !f.at("to").checkLen(len(cfg.To), maxEntries) {
		return r
	}
	r.to = make([]target, len(cfg.To))
	for i, to := range cfg.To {
		at := f.at("to[%d]", i)
		if slices.Contains(cfg.To[:i], to) {
			at.add("%q is listed more than once", to)
		}
		name, isPipeline := strings.CutPrefix(to, pipelinePrefix)
		if !isPipeline {
			r.to[i].destination = slices.Index(c.set.destinations, to)
			if r.to[i].destination < 0 {
				at.add("%q, want %s or one of %s", to, pipelinePrefix+"name", strings.Join(c.set.destinations, ", "))
			}
			continue
		}
		p := c.byName[name]
		switch {
		case p == nil:
			at.add("unknown pipeline %q", name)
		case p.signal != s:
			at.add("pipeline %q processes %s, not %s", name, p.signal, s)
		}
		r.to[i].pipeline = p
	}
	return r
}

func (ro *route) apply(r *run, e *entry) outcome {
	if ro.when != nil {
		r.bind(e)
		matched, ok := r.evalCondition(ro.when)
		if !ok {
			return outcomeOverLimit
		}
		if !matched {
			return outcomeKept
		}
	}
	if !r.charge(int64(len(ro.to))) {
		return outcomeOverLimit
	}
	for i := range ro.to {
		to := &ro.to[i]
		to.routed.add(volumeOf(e.Raw))
		if to.pipeline == nil {
			r.deliver(to.destination, *e)
		} else {
			r.enter(to.pipeline, *e)
		}
	}
	return outcomeRouted
}

package pipeline

import (
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// transform edits the attributes and fields at one location. Expressions see the values from before
// the stage. An assignment whose expression fails, for example on a missing attribute, is skipped.
type transform struct {
	location
	when      *expr.Program // nil matches everything
	renamed   map[string]string
	deleted   keySet
	kept      *keySet       // nil keeps all attributes
	merged    *expr.Program // optional
	set       []assignment
	hasher    *hasher    // optional
	truncator *truncator // optional
	fields    []fieldValue
}

// location identifies the messages that a stage applies to, as selected by its "on" key.
type location struct {
	on            expr.Target
	level         int              // group level, or noLevel for items, events and links
	part, dropped protowire.Number // for events and links: the span's list and dropped count fields
}

const noLevel = -1

// locations returns the valid locations for a signal by name.
func locations(s otlp.Signal) map[string]location {
	all := map[string]location{
		"": {on: expr.Items, level: noLevel}, "item": {on: expr.Items, level: noLevel},
		"resource": {on: expr.ResourcesOnly, level: record.Resources}, "scope": {on: expr.ScopesOnly, level: record.Scopes},
	}
	switch s {
	case otlp.SignalTraces:
		all["events"] = location{on: expr.Events, level: noLevel, part: record.SpanEvents, dropped: record.SpanDroppedEvents}
		all["links"] = location{on: expr.Links, level: noLevel, part: record.SpanLinks, dropped: record.SpanDroppedLinks}
	case otlp.SignalMetrics:
		all["metric"] = location{on: expr.MetricsOnly, level: record.Metrics}
	}
	return all
}

func (c *compiler) transform(s otlp.Signal, cfg *transformConfig, f *configErrors) operation {
	t := &transform{}
	var known bool
	if t.location, known = locations(s)[cfg.On]; !known {
		f.at("on").add("%q, want %s", cfg.On, oneOf(locations(s)))
	}
	t.when = c.condition(s, t.on, cfg.When, f.at("when"))
	t.renamed = validateRenames(cfg.Rename, f.at("rename"))
	t.deleted = newKeySet(cfg.Delete, f.at("delete"))
	if cfg.Keep != nil {
		kept := newKeySet(cfg.Keep, f.at("keep"))
		t.kept = &kept
	}
	if cfg.Merge != nil {
		var err error
		if t.merged, err = c.env.Value(s, t.on, *cfg.Merge, cel.MapType(cel.StringType, cel.DynType)); err != nil {
			f.at("merge").add("%w", err)
		}
	}
	t.set = c.assignments(s, t, cfg.Set, f.at("set"))
	t.hasher = c.hasher(cfg.Hash, f.at("hash"))
	t.truncator = newTruncator(cfg.Truncate, f.at("truncate"))
	t.fields = c.fields(s, t.on, cfg.Fields, f.at("fields"))
	if len(cfg.Rename)+len(cfg.Delete)+len(cfg.Set)+len(cfg.Fields) == 0 && t.kept == nil && cfg.Merge == nil && t.hasher == nil && t.truncator == nil {
		f.add("no operation, want at least one of rename, delete, keep, merge, set, hash, truncate and fields")
	}
	return t
}

// oneOf formats the valid names for an error message.
func oneOf[T any](names map[string]T) string {
	all := slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(n string) bool { return n == "" })
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all, ", ")
}

// effect returns the most destructive effect among the stage's operations.
func (t *transform) effect() ingestionv1.FlowEffect {
	switch {
	case t.deleted.nonEmpty() || t.kept != nil || t.hasher != nil || t.truncator != nil || len(t.fields) > 0:
		return ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY
	case len(t.set) > 0 || t.merged != nil:
		return ingestionv1.FlowEffect_FLOW_EFFECT_ENRICHING
	}
	return ingestionv1.FlowEffect_FLOW_EFFECT_LOSSLESS
}

func (t *transform) apply(r *run, e *entry) outcome {
	if t.level != noLevel {
		group, ok := r.regroup(r.batch.Depth()-1, e.Group, t)
		if !ok {
			return outcomeOverLimit
		}
		e.edited = e.edited || group != e.Group
		e.Group = group
		return outcomeKept
	}
	r.bind(e)
	shape, work := r.batch.Shape(e.Item), t.editMessage
	if t.part != 0 {
		work = t.parts
	}
	raw, changed, ok := work(r, e.Raw, shape)
	if !ok {
		return outcomeOverLimit
	}
	e.Raw, e.edited = raw, e.edited || changed
	return outcomeKept
}

// parts changes the events or the links of a span.
func (t *transform) parts(r *run, span []byte, shape *record.Shape) (edited []byte, changed, ok bool) {
	s, part := record.Splice{Message: span}, shape.Part(t.part)
	for c := record.NewCursor(span); c.Next(); {
		if !c.Is(t.part) {
			continue
		}
		r.view.BindPart(c.Value, part)
		next, changed, ok := t.editMessage(r, c.Value, part)
		if !ok {
			return span, false, false
		}
		if changed {
			s.Replace(&c.Field, next)
		}
	}
	edited, changed = s.Result()
	return edited, changed, true
}

// edit changes a resource, a scope or a metric.
func (t *transform) edit(r *run, level int, at int32, g *record.Group) (changed, ok bool) {
	if level != t.level {
		return false, true
	}
	r.view.BindGroup(&r.batch, level, at, r.in.Tenant)
	msg := &g.Self
	if level == record.Metrics {
		msg = &g.Rest
	}
	*msg, changed, ok = t.editMessage(r, *msg, record.GroupShape(level))
	return changed, ok
}

// editMessage transforms the bound message. ok is false if a limit was reached.
func (t *transform) editMessage(r *run, message []byte, shape *record.Shape) (edited []byte, changed, ok bool) {
	if t.when != nil {
		if matched, ok := r.evalCondition(t.when); !matched || !ok {
			return message, false, ok
		}
	}
	pairs, ok := t.pairs(r)
	if !ok {
		return message, false, false
	}
	fields, ok := t.values(r)
	if !ok {
		return message, false, false
	}
	a := messageEditor{message: message, shape: shape}
	a.rename(t.renamed)
	a.remove(&t.deleted, t.kept)
	a.set(pairs)
	a.hash(t.hasher)
	a.truncate(t.truncator)
	a.addDropped(shape.Dropped, a.dropped)
	for i := range fields {
		a.put(&t.fields[i].Field, fields[i])
	}
	return a.message, a.changed, !a.malformed && r.charge(a.steps)
}

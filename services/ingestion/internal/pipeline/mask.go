package pipeline

import (
	"regexp"
	"strings"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// mask redacts attributes, log bodies, names and status messages. It covers an item, its events,
// links and exemplars, and its metric, scope and resource.
type mask struct {
	keySet
	patterns []pattern
	union    *regexp.Regexp // union of patterns, for replacing in one pass; nil if there are none
	remove   bool           // remove matches instead of replacing them
}

// redacted replaces masked values.
const redacted = "***"

// redactedValue returns redacted as an encoded AnyValue.
func redactedValue() []byte { return record.AppendBytes(nil, record.ValueString, []byte(redacted)) }

func (c *compiler) mask(cfg *maskConfig, f *configErrors) operation {
	m := &mask{keySet: newKeySet(cfg.Keys, f.at("keys")), remove: cfg.Action == "drop"}
	if cfg.Action != "" && cfg.Action != "redact" && cfg.Action != "drop" {
		f.at("action").add("%q, want redact or drop", cfg.Action)
	}
	if len(cfg.Keys)+len(cfg.Patterns) == 0 {
		f.add("keys or patterns is required")
	}
	if f.at("patterns").checkLen(len(cfg.Patterns), maxEntries) {
		m.compile(cfg.Patterns, f.at("patterns"))
	}
	return m
}

// compile compiles each pattern and their union.
func (m *mask) compile(patterns []string, f *configErrors) {
	before := len(*f.all)
	for i, text := range patterns {
		p, err := newPattern(text)
		switch {
		case len(text) > maxPattern:
			f.at("[%d]", i).add("%d bytes, want at most %d", len(text), maxPattern)
		case err != nil:
			f.at("[%d]", i).add("%w", err)
		case p.re.MatchString("") || p.re.MatchString(redacted):
			// Masking must be idempotent.
			f.at("[%d]", i).add("matches %q or the empty string, which is not allowed", redacted)
		}
		m.patterns = append(m.patterns, p)
	}
	if len(*f.all) > before || len(patterns) == 0 {
		return
	}
	var err error
	if m.union, err = regexp.Compile("(?:" + strings.Join(patterns, ")|(?:") + ")"); err != nil {
		f.add("%w", err)
	}
}

func (m *mask) apply(r *run, e *entry) outcome {
	group, ok := r.regroup(r.batch.Depth()-1, e.Group, m)
	if !ok {
		return outcomeOverLimit
	}
	w := maskWalker{mask: m, path: r.path}
	raw, _ := w.message(r.batch.Shape(e.Item), e.Raw)
	if r.path = w.path[:0]; w.malformed || !r.charge(w.steps()) {
		return outcomeOverLimit
	}
	e.Raw, e.Group = raw, group
	// Force re-encoding even if nothing changed: groups without items were not masked and must not
	// be forwarded.
	e.edited = true
	return outcomeKept
}

// edit masks a group.
func (m *mask) edit(r *run, level int, _ int32, g *record.Group) (changed, ok bool) {
	w := maskWalker{mask: m, path: r.path}
	msg := &g.Self
	if level == record.Metrics {
		msg = &g.Rest
	}
	*msg, changed = w.message(record.GroupShape(level), *msg)
	r.path = w.path[:0]
	return changed, !w.malformed && r.charge(w.steps())
}

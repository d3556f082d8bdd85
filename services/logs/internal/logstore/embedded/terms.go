package embedded

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Kinds of index terms.
const (
	termService uint64 = iota + 1
	termTemplate
	termTrace
	termSpan
	termSeverity // severity at or above a level
	termAttribute
)

// levels lists the indexed severity thresholds, DEBUG to FATAL.
var levels = [...]int32{5, 9, 13, 17, 21}

// termBuilder collects the index terms of a commit's chunks.
type termBuilder struct {
	entities *entity.Cache
	all      []uint64
	from     int // offset of the current chunk's terms
	// seen is a direct-mapped cache that removes most duplicates within a chunk.
	seen [1024]uint64
	// The last scope and the highest severity indexed for the current chunk.
	logs     *otlp.Logs
	scope    int32
	severity int32
	text     []byte
}

// reset clears the builder and releases an oversized buffer.
func (t *termBuilder) reset() {
	if t.all = t.all[:0]; cap(t.all) > 1<<20 {
		t.all = nil
	}
}

func (t *termBuilder) begin() {
	clear(t.seen[:])
	t.from, t.logs, t.severity = len(t.all), nil, 0
}

// end returns the current chunk's terms.
func (t *termBuilder) end() []uint64 { return t.all[t.from:len(t.all):len(t.all)] }

func (t *termBuilder) add(term uint64) {
	if known := &t.seen[term%uint64(len(t.seen))]; *known != term {
		*known = term
		t.all = append(t.all, term)
	}
}

func (t *termBuilder) record(v *otlp.Logs, r *otlp.LogRecord, template drain.ID) {
	if t.logs != v || t.scope != r.Scope {
		t.logs, t.scope = v, r.Scope
		t.add(serviceTerm(t.entities.Resolve(&v.Groups, r.Resource).ServiceID))

		for key, value := range v.ResourceAttrs(r.Resource) {
			t.attribute(key, value)
		}

		for key, value := range v.ScopeAttrs(r.Scope) {
			t.attribute(key, value)
		}
	}
	t.add(blockstore.Term(termTemplate, template[:], nil))
	if !r.Trace.IsZero() {
		t.add(blockstore.Term(termTrace, r.Trace[:], nil))
	}
	if !r.Span.IsZero() {
		t.add(blockstore.Term(termSpan, r.Span[:], nil))
	}
	if severity := logstore.SeverityRank(v, r); severity > t.severity {
		for _, level := range levels {
			if t.severity < level && level <= severity {
				t.add(blockstore.Term(termSeverity, []byte{byte(level)}, nil))
			}
		}

		t.severity = severity
	}

	for key, value := range v.RecordAttrs(r) {
		t.attribute(key, value)
	}
}

func (t *termBuilder) attribute(key []byte, v otlp.Value) {
	filter.IndexTexts(key, v, &t.text, func(key, text []byte) { t.add(blockstore.Term(termAttribute, key, text)) })
}

// requiredAttributes returns the indexed attribute values that every match of q has.
func requiredAttributes(q *logstore.Query) []logstore.Attribute {
	all := slices.Clone(q.Attributes)
	for _, t := range filter.Terms(q.Filter) {
		if t.Intrinsic == "" {
			all = append(all, logstore.Attribute{Key: t.Key, Value: t.Text})
		}
	}
	return all
}

// serviceTerm returns the same term for the name and the ID of a service.
func serviceTerm(service string) uint64 {
	prefix, _, _ := strings.Cut(service, ",")
	return blockstore.Term(termService, []byte(prefix), nil)
}

// queryTerms returns the terms that a chunk must have to match q.
func queryTerms(q *logstore.Query) (all []uint64) {
	if q.Service != "" {
		all = append(all, serviceTerm(q.Service))
	}
	if len(q.Templates) == 1 && !q.Merged {
		all = append(all, blockstore.Term(termTemplate, q.Templates[0][:], nil))
	}
	if !q.Trace.IsZero() {
		all = append(all, blockstore.Term(termTrace, q.Trace[:], nil))
	}
	if !q.Span.IsZero() {
		all = append(all, blockstore.Term(termSpan, q.Span[:], nil))
	}

	for _, level := range slices.Backward(levels[:]) {
		if level <= q.MinSeverity {
			all = append(all, blockstore.Term(termSeverity, []byte{byte(level)}, nil))
			break
		}
	}

	for _, a := range requiredAttributes(q) {
		all = append(all, blockstore.Term(termAttribute, []byte(a.Key), []byte(a.Value)))
	}
	return all
}

package embedded

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// chunkBuilder converts fragments to block store chunks, reusing its buffers.
type chunkBuilder struct {
	all   []blockstore.Chunk
	bytes []byte
	terms []uint64
	view  otlp.Traces
	text  []byte
	// resources caches the index terms of encoded resources, which many traces share.
	resources map[string][]uint64
}

// Limits of the resource cache, which is cleared when full.
const maxCachedResources, maxCachedResourceBytes = 1000, 4 << 10

// maxIdleBytes is the largest buffer kept between commits.
const maxIdleBytes = 32 << 20

// reset discards all chunks and frees oversized buffers.
func (b *chunkBuilder) reset() {
	clear(b.all)
	b.all, b.bytes, b.terms = b.all[:0], b.bytes[:0], b.terms[:0]
	if cap(b.bytes) > maxIdleBytes {
		b.bytes, b.terms, b.view.Spans = nil, nil, nil
	}
}

// add appends the chunk of f. Its index terms also cover the earlier spans of the trace.
func (b *chunkBuilder) add(digest id.Trace, f *tracestore.Fragment, earlier []model.Spans) error {
	from, terms := len(b.bytes), len(b.terms)
	b.bytes = model.AppendChunk(b.bytes, &f.Spans, chunkKind(f, earlier))
	known := !f.Summary.MoreGroups
	if known {
		b.groups(f.Summary.Groups)
		b.terms = append(b.terms, tenantTerm(f.Summary.Tenant))
		for _, spans := range append(earlier, f.Spans) {
			if err := b.attributes(&spans); err != nil {
				return fmt.Errorf("index trace %s: %w", f.Trace, err)
			}
		}
	}
	chunk := blockstore.Chunk{
		ID: digest, Start: f.Start(), Duration: int64(f.Summary.Proto.GetDuration().AsDuration()),
		Data: b.bytes[from:len(b.bytes):len(b.bytes)],
	}
	if known {
		chunk.Terms = b.terms[terms:len(b.terms):len(b.terms)]
	}
	b.all = append(b.all, chunk)
	return nil
}

func chunkKind(f *tracestore.Fragment, earlier []model.Spans) model.ChunkKind {
	switch {
	case f.ReplacesSome:
		return model.ChunkReplace
	case len(earlier) > 0:
		return model.ChunkAppend
	}
	return model.ChunkComplete
}

// Kinds of index terms.
const (
	termService uint64 = iota + 1
	termOperation
	termServiceOperation
	termFailed // by service; the empty service means any
	termAttribute
	termTenant
)

func tenantTerm(tenant string) uint64 { return blockstore.Term(termTenant, []byte(tenant), nil) }

// serviceTerm returns the prefix that a service ID shares with every filter that matches it.
func serviceTerm(service string) []byte {
	prefix, _, _ := strings.Cut(service, ",")
	return []byte(prefix)
}

func (b *chunkBuilder) groups(groups []model.Group) {
	for _, g := range groups {
		service, operation := serviceTerm(g.Service), []byte(g.Operation)
		b.terms = append(b.terms, blockstore.Term(termService, service, nil), blockstore.Term(termOperation, nil, operation), blockstore.Term(termServiceOperation, service, operation))
		if g.Failed {
			b.terms = append(b.terms, blockstore.Term(termFailed, service, nil), blockstore.Term(termFailed, nil, nil))
		}
	}
}

// attributes indexes the attributes in all scopes.
func (b *chunkBuilder) attributes(spans *model.Spans) error {
	b.view.Spans = slices.Grow(b.view.Spans[:0], spans.Count())
	if err := b.view.Scan(spans.Request, otlp.LevelFraming); err != nil {
		return err
	}
	for i := range b.view.Resources {
		b.resource(int32(i))
	}
	for i := range b.view.Scopes {
		for key, value := range b.view.ScopeAttrs(int32(i)) {
			b.attribute(key, value)
		}
	}
	for i := range b.view.Spans {
		s := &b.view.Spans[i]
		for key, value := range b.view.SpanAttrs(s) {
			b.attribute(key, value)
		}
		if s.Events > 0 {
			b.eventsOrLinks(b.view.Events(s))
		}
		if s.Links > 0 {
			b.eventsOrLinks(b.view.Links(s))
		}
	}
	return nil
}

func (b *chunkBuilder) eventsOrLinks(all iter.Seq[otlp.EventOrLink]) {
	for e := range all {
		for key, value := range b.view.EventOrLinkAttrs(e) {
			b.attribute(key, value)
		}
	}
}

// resource indexes the attributes of resource i.
func (b *chunkBuilder) resource(i int32) {
	bytes := b.view.BytesOf(b.view.Resources[i].Self)
	if known, ok := b.resources[string(bytes)]; ok {
		b.terms = append(b.terms, known...)
		return
	}
	from := len(b.terms)
	for key, value := range b.view.ResourceAttrs(i) {
		b.attribute(key, value)
	}
	if len(bytes) > maxCachedResourceBytes {
		return
	}
	if b.resources == nil || len(b.resources) == maxCachedResources {
		b.resources = make(map[string][]uint64)
	}
	b.resources[string(bytes)] = slices.Clone(b.terms[from:])
}

func (b *chunkBuilder) attribute(key []byte, v otlp.Value) {
	filter.IndexTexts(v, &b.text, func(text []byte) { b.terms = append(b.terms, blockstore.Term(termAttribute, key, text)) })
}

// requiredTerms returns the equalities that the attributes and filters of q imply.
func requiredTerms(q *tracestore.Query) []filter.Term {
	all := filter.Terms(filter.AllOf(q.Filters...))
	for _, a := range q.Attributes {
		all = append(all, filter.Term{Key: a.Key, Text: a.Value})
	}
	return all
}

// queryTerms returns the index terms that a matching trace must have.
func queryTerms(q *tracestore.Query) []uint64 {
	service, operation := serviceTerm(q.Service), []byte(q.Operation)
	all := []uint64{tenantTerm(q.Tenant)}
	switch {
	case q.Service != "" && q.Operation != "":
		all = append(all, blockstore.Term(termServiceOperation, service, operation))
	case q.Service != "":
		all = append(all, blockstore.Term(termService, service, nil))
	case q.Operation != "":
		all = append(all, blockstore.Term(termOperation, nil, operation))
	}
	if q.Status == assemblyv1.StatusFilter_STATUS_FILTER_ERROR {
		all = append(all, blockstore.Term(termFailed, service, nil))
	}
	for _, t := range requiredTerms(q) {
		switch {
		case t.Intrinsic == "":
			all = append(all, blockstore.Term(termAttribute, []byte(t.Key), []byte(t.Text)))
		case t.Intrinsic == filter.Name, t.Intrinsic == filter.RootName:
			all = append(all, blockstore.Term(termOperation, nil, []byte(t.Text)))
		case t.Intrinsic == filter.Service, t.Intrinsic == filter.RootService:
			all = append(all, blockstore.Term(termService, serviceTerm(t.Text), nil))
		case t.Intrinsic == filter.Status && t.Text == "error":
			all = append(all, blockstore.Term(termFailed, nil, nil))
		}
	}
	return all
}

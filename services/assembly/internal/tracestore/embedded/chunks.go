package embedded

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// chunkBuilder converts fragments to block store chunks, reusing its buffers.
type chunkBuilder struct {
	all   []blockstore.Piece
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
func (p *chunkBuilder) reset() {
	clear(p.all)
	p.all, p.bytes, p.terms = p.all[:0], p.bytes[:0], p.terms[:0]
	if cap(p.bytes) > maxIdleBytes {
		p.bytes, p.terms, p.view.Spans = nil, nil, nil
	}
}

// add appends the chunk of f. Its index terms also cover the earlier spans of the trace.
func (p *chunkBuilder) add(f *tracestore.Fragment, earlier []model.Spans) error {
	from, terms := len(p.bytes), len(p.terms)
	p.bytes = model.AppendChunk(p.bytes, &f.Spans, chunkKind(f, earlier))
	known := !f.Summary.MoreGroups
	if known {
		p.groups(f.Summary.Groups)
		for _, t := range f.Summary.Tenants {
			p.terms = append(p.terms, blockstore.Term(termTenant, []byte(t), nil))
		}
		for _, spans := range append(earlier, f.Spans) {
			if err := p.attributes(&spans); err != nil {
				return fmt.Errorf("index trace %s: %w", f.Trace, err)
			}
		}
	}
	piece := blockstore.Piece{
		ID: f.Trace, Start: f.Start(), Duration: int64(f.Summary.Proto.GetDuration().AsDuration()),
		Data: p.bytes[from:len(p.bytes):len(p.bytes)],
	}
	if known {
		piece.Terms = p.terms[terms:len(p.terms):len(p.terms)]
	}
	p.all = append(p.all, piece)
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

// readUnflushed returns the chunks of the partial block.
func (s *Store) readUnflushed() (all []blockstore.Piece, err error) {
	err = scanPrefix(s.db, []byte{prefixUnflushed}, func(_, value []byte) error {
		p, err := blockstore.ParsePiece(value)
		all, s.hasUnflushed = append(all, p), true
		return err
	})
	return all, err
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

func (p *chunkBuilder) groups(groups []model.Group) {
	for _, g := range groups {
		service, operation := []byte(g.Service), []byte(g.Operation)
		p.terms = append(p.terms, blockstore.Term(termService, service, nil), blockstore.Term(termOperation, nil, operation), blockstore.Term(termServiceOperation, service, operation))
		if g.Failed {
			p.terms = append(p.terms, blockstore.Term(termFailed, service, nil), blockstore.Term(termFailed, nil, nil))
		}
	}
}

// attributes indexes span, resource and event attributes.
func (p *chunkBuilder) attributes(spans *model.Spans) error {
	p.view.Spans = slices.Grow(p.view.Spans[:0], spans.Count())
	if err := p.view.Scan(spans.Request, otlp.LevelFraming); err != nil {
		return err
	}
	for i := range p.view.Resources {
		p.resource(int32(i))
	}
	for i := range p.view.Spans {
		s := &p.view.Spans[i]
		for key, value := range p.view.SpanAttrs(s) {
			p.attribute(key, value)
		}
		if s.Events == 0 {
			continue
		}
		for e := range p.view.Events(s) {
			for key, value := range p.view.DetailAttrs(e) {
				p.attribute(key, value)
			}
		}
	}
	return nil
}

// resource indexes the attributes of resource i.
func (p *chunkBuilder) resource(i int32) {
	bytes := p.view.BytesOf(p.view.Resources[i].Self)
	if known, ok := p.resources[string(bytes)]; ok {
		p.terms = append(p.terms, known...)
		return
	}
	from := len(p.terms)
	for key, value := range p.view.ResourceAttrs(i) {
		p.attribute(key, value)
	}
	if len(bytes) > maxCachedResourceBytes {
		return
	}
	if p.resources == nil || len(p.resources) == maxCachedResources {
		p.resources = make(map[string][]uint64)
	}
	p.resources[string(bytes)] = slices.Clone(p.terms[from:])
}

func (p *chunkBuilder) attribute(key []byte, v otlp.Value) {
	text, is := v.Chars()
	if !is {
		p.text = v.AppendText(p.text[:0])
		text = p.text
	}
	p.terms = append(p.terms, blockstore.Term(termAttribute, key, text))
}

// queryTerms returns the index terms that a matching trace must have.
func queryTerms(q *tracestore.Query) []uint64 {
	service, operation := []byte(q.Service), []byte(q.Operation)
	var all []uint64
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
	for _, a := range q.Attributes {
		all = append(all, blockstore.Term(termAttribute, []byte(a.Key), []byte(a.Value)))
	}
	return all
}

package assembly

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// chunkBuilder converts fragments to block store chunks, reusing its buffers.
type pieces struct {
	all   []blockstore.Piece
	bytes []byte
	terms []uint64
	view  otlp.Traces
	text  []byte
	// resources caches the index terms of encoded resources, which many traces share.
	resources map[string][]uint64
}

// Limits of the resource cache, which is cleared when full.
const mostResources, largestResource = 1000, 4 << 10

// maxIdleBytes is the largest buffer kept between commits.
const maxIdleBytes = 32 << 20

// reset discards all chunks and frees oversized buffers.
func (p *pieces) reset() {
	clear(p.all)
	p.all, p.bytes, p.terms = p.all[:0], p.bytes[:0], p.terms[:0]
	if cap(p.bytes) > maxIdleBytes {
		p.bytes, p.terms, p.view.Spans = nil, nil, nil
	}
}

// add appends the chunk of f. Its index terms also cover the earlier spans of the trace.
func (p *pieces) add(f *Fragment, earlier []Spans) error {
	from, terms := len(p.bytes), len(p.terms)
	p.bytes = appendSpans(p.bytes, &f.Spans, standingOf(f, earlier))
	known := !f.Row.More
	if known {
		p.groups(f.Row.Groups)
		for _, t := range f.Row.Tenants {
			p.terms = append(p.terms, blockstore.Term(termTenant, []byte(t), nil))
		}
		for _, spans := range append(earlier, f.Spans) {
			if err := p.attributes(&spans); err != nil {
				return fmt.Errorf("index trace %s: %w", f.Trace, err)
			}
		}
	}
	piece := blockstore.Piece{
		ID: f.Trace, Start: f.start(), Duration: int64(f.Row.Summary.GetDuration().AsDuration()),
		Data: p.bytes[from:len(p.bytes):len(p.bytes)],
	}
	if known {
		piece.Terms = p.terms[terms:len(p.terms):len(p.terms)]
	}
	p.all = append(p.all, piece)
	return nil
}

// chunkVersion is the first byte of a chunk:
//
//	version, kind, arrival count, arrivals × (spans, time, tenant), OTLP request
const spansVersion = 3

// ChunkKind is the relation of a chunk to the earlier chunks of its trace.
type standing uint8

const (
	// ChunkComplete contains all spans of the trace.
	startsAnew standing = iota
	// ChunkAppend adds spans.
	goesOn
	// ChunkReplace adds spans, some of which supersede earlier copies.
	renewsSome
)

func standingOf(f *Fragment, earlier []Spans) standing {
	switch {
	case f.Renews:
		return renewsSome
	case len(earlier) > 0:
		return goesOn
	}
	return startsAnew
}

// AppendChunk encodes spans for storage or for a peer.
func appendSpans(dst []byte, spans *Spans, to standing) []byte {
	dst = binary.AppendUvarint(append(dst, spansVersion, byte(to)), uint64(len(spans.Arrivals)))
	for _, a := range spans.Arrivals {
		dst = appendText(binary.AppendVarint(binary.AppendUvarint(dst, a.Spans), a.Time), []byte(a.Tenant))
	}
	return append(dst, spans.Request...)
}

// ParseChunk is the inverse of AppendChunk. The returned request aliases b.
func parseSpans(b []byte) (spans Spans, to standing, err error) {
	if len(b) == 0 || b[0] != spansVersion {
		return Spans{}, 0, errors.New("stored spans have an unknown version")
	}
	r := reader{b: b[1:]}
	to = standing(r.flags())
	for n := r.uvarint(); n > 0 && !r.bad; n-- {
		a := Arrival{Spans: r.uvarint(), Time: r.varint()}
		a.Tenant = string(r.text())
		spans.Arrivals = append(spans.Arrivals, a)
	}
	if r.bad {
		return Spans{}, 0, errors.New("stored spans have a corrupt header")
	}
	spans.Request = r.b
	return spans, to, nil
}

// IsCompleteChunk reports whether an encoded chunk is of kind ChunkComplete.
func isWhole(b []byte) bool {
	return len(b) > 1 && b[0] == spansVersion && standing(b[1]) == startsAnew
}

// readUnflushed returns the chunks of the partial block.
func (s *diskStore) readLoose() (all []blockstore.Piece, err error) {
	err = each(s.db, []byte{prefixLoose}, func(_, value []byte) error {
		p, err := blockstore.ParsePiece(value)
		all, s.loose = append(all, p), true
		return err
	})
	return all, err
}

// Kinds of index terms.
const (
	termService uint64 = iota + 1
	termOperation
	termBoth
	termFailed // by service; the empty service means any
	termAttribute
	termTenant
)

func (p *pieces) groups(groups []Group) {
	for _, g := range groups {
		service, operation := []byte(g.Service), []byte(g.Operation)
		p.terms = append(p.terms, blockstore.Term(termService, service, nil), blockstore.Term(termOperation, nil, operation), blockstore.Term(termBoth, service, operation))
		if g.Failed {
			p.terms = append(p.terms, blockstore.Term(termFailed, service, nil), blockstore.Term(termFailed, nil, nil))
		}
	}
}

// attributes indexes span, resource and event attributes.
func (p *pieces) attributes(spans *Spans) error {
	p.view.Spans = slices.Grow(p.view.Spans[:0], spans.count())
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
func (p *pieces) resource(i int32) {
	bytes := p.view.BytesOf(p.view.Resources[i].Self)
	if known, ok := p.resources[string(bytes)]; ok {
		p.terms = append(p.terms, known...)
		return
	}
	from := len(p.terms)
	for key, value := range p.view.ResourceAttrs(i) {
		p.attribute(key, value)
	}
	if len(bytes) > largestResource {
		return
	}
	if p.resources == nil || len(p.resources) == mostResources {
		p.resources = make(map[string][]uint64)
	}
	p.resources[string(bytes)] = slices.Clone(p.terms[from:])
}

func (p *pieces) attribute(key []byte, v otlp.Value) {
	text, is := v.Chars()
	if !is {
		p.text = v.AppendText(p.text[:0])
		text = p.text
	}
	p.terms = append(p.terms, blockstore.Term(termAttribute, key, text))
}

// queryTerms returns the index terms that a matching trace must have.
func queryTerms(q *Query) []uint64 {
	service, operation := []byte(q.Service), []byte(q.Operation)
	var all []uint64
	switch {
	case q.Service != "" && q.Operation != "":
		all = append(all, blockstore.Term(termBoth, service, operation))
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

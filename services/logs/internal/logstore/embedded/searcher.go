package embedded

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/services/logs/internal/body"
	"github.com/triflow/triflow/services/logs/internal/fold"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// searcher matches records against a query. It is not safe for concurrent use.
type searcher struct {
	query      *logstore.Query
	blockQuery blockstore.Query
	// literals holds the possible encodings of each required attribute value.
	literals [][][]byte
	// contains is the required body substring; ascii reports whether it is pure ASCII.
	contains []byte
	ascii    bool
	// Reused buffers: the current chunk, which of its resources match, and case-folded text.
	chunk    chunkView
	services []bool
	text     []byte
}

func (s *Store) newSearcher(q *logstore.Query) (*searcher, error) {
	bq, err := blockQuery(q)
	if err != nil {
		return nil, err
	}

	l := &searcher{query: q, blockQuery: bq, chunk: chunkView{store: s}, contains: []byte(q.Contains), ascii: fold.IsASCII(q.Contains)}
	for _, a := range requiredAttributes(q) {
		if forms := otlp.Literals(a.Value); forms != nil {
			l.literals = append(l.literals, forms)
		}
	}
	return l, nil
}

// open decodes a chunk, unless its raw bytes rule out a match.
func (s *searcher) open(h *blockstore.Hit) (data []byte, candidate bool, err error) {
	data, err = h.Data()
	if err != nil || s.canSkip(data) {
		return data, false, err
	}
	if err := s.chunk.read(h.ID, data); err != nil {
		return data, false, err
	}

	s.services = s.services[:0]
	for i := range s.chunk.logs.Resources {
		s.services = append(s.services, s.query.Service == "" || entity.MatchService(s.query.Service, s.chunk.resource(int32(i)).ServiceID))
	}
	return data, true, nil
}

// canSkip reports whether a substring search of the raw chunk rules out a match. This is much
// cheaper than decoding the records.
func (s *searcher) canSkip(data []byte) bool {
	for _, forms := range s.literals {
		if !containsAny(data, forms) {
			return true
		}
	}

	text := cmp.Or(s.query.Contains, s.query.FilterText)
	if text == "" || !fold.IsASCII(text) || isStructured(data) {
		return false
	}

	s.text = fold.Append(s.text[:0], data)
	return !bytes.Contains(s.text, []byte(text))
}

// containsAny reports whether data contains one of the forms of a literal.
func containsAny(data []byte, forms [][]byte) bool {
	for _, form := range forms {
		if bytes.Contains(data, form) {
			return true
		}
	}
	return false
}

// matches reports whether record i passes all filters except the time range.
func (s *searcher) matches(i int) bool {
	q, v := s.query, &s.chunk.logs
	r := &v.Records[i]
	switch {
	case !s.services[r.Resource], s.chunk.expired(i),
		!q.Trace.IsZero() && r.Trace != q.Trace,
		!q.Span.IsZero() && r.Span != q.Span,
		q.MinSeverity > 0 && logstore.SeverityRank(v, r) < q.MinSeverity,
		len(q.Templates) > 0 && !slices.Contains(q.Templates, s.template(i)):
		return false
	}

	record := filter.Record{Logs: v, Record: r}
	for _, a := range q.Attributes {
		if !record.HasText(a.Key, a.Value) {
			return false
		}
	}

	for _, a := range q.Without {
		if record.HasText(a.Key, a.Value) {
			return false
		}
	}
	if q.Filter != nil {
		record.Severity = logstore.SeverityRank(v, r)
		record.Service = s.chunk.resource(r.Resource).Service.Name
		if !record.Match(q.Filter) {
			return false
		}
	}
	return len(s.contains) == 0 || s.bodyContains(v.BytesOf(r.Body))
}

// template returns the current template of record i.
func (s *searcher) template(i int) drain.ID {
	c := &s.chunk
	if s.query.Resolve == nil {
		return c.templates[i]
	}
	return s.query.Resolve(c.resource(c.logs.Records[i].Resource).ServiceID, c.templates[i], c.first+uint64(i))
}

func (s *searcher) bodyContains(value []byte) bool {
	text, ok := otlp.ValueOf(value).StringBytes()
	switch {
	case ok && s.ascii:
		s.text = fold.Append(s.text[:0], text)
		return bytes.Contains(s.text, s.contains)
	case ok:
		return strings.Contains(fold.Lower(string(text)), s.query.Contains)
	}
	var b commonv1.AnyValue
	return proto.Unmarshal(value, &b) == nil && strings.Contains(fold.Lower(body.Text(&b)), s.query.Contains)
}

// textOf returns the string form of v. String values are not copied.
func textOf(v otlp.Value) []byte {
	if b, ok := v.StringBytes(); ok {
		return b
	}
	return v.AppendText(nil)
}

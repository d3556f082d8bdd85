package logs

import (
	"bytes"
	"slices"
	"strings"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/body"
	"github.com/triflow/triflow/services/logs/internal/fold"
)

// looking looks for records that match a query. One goroutine uses it.
type looking struct {
	query   *Query
	within  blockstore.Query
	deleted *deleted
	// literals are the forms of each attribute's value, of which one is in the bytes of a record that has it.
	literals [][][]byte
	// contains is what the body has; plain tells that it has only ASCII.
	contains []byte
	plain    bool
	// Used again. piece is the latest that was opened, services tells which of its resources match.
	piece    opened
	services []bool
	text     []byte
}

func (s *diskStore) looking(q *Query, without *deleted) (*looking, error) {
	within, err := q.within()
	if err != nil {
		return nil, err
	}
	l := &looking{query: q, within: within, deleted: without, contains: []byte(q.Contains), plain: fold.Plain(q.Contains)}
	l.within.MinStart = max(within.MinStart, l.deleted.before)
	for _, a := range q.Attributes {
		if forms := otlp.Literals(a.Value); forms != nil {
			l.literals = append(l.literals, forms)
		}
	}
	return l, nil
}

// open reads a piece, unless its bytes or its tenant tell that no record in it matches.
func (l *looking) open(h *blockstore.Hit) (data []byte, may bool, err error) {
	number, _ := numberAndIndex(h.ID)
	if l.query.stored != 0 && number >= l.query.stored {
		return nil, false, nil
	}
	data, err = h.Data()
	if err != nil || l.lacks(data) {
		return data, false, err
	}
	if err := l.piece.read(h.ID, data); err != nil {
		return data, false, err
	}
	tenant := l.piece.tenant
	if l.deleted.has(tenant, number) || l.query.Tenant != "" && string(tenant) != l.query.Tenant {
		return data, false, nil
	}
	l.services = l.services[:0]
	for i := range l.piece.logs.Resources {
		l.services = append(l.services, l.query.Service == "" || serviceOf(&l.piece.logs, int32(i)) == l.query.Service)
	}
	return data, true, nil
}

// lacks tells that the bytes of a piece do not have what is asked for. That takes a fraction of what it takes to look at its records.
func (l *looking) lacks(data []byte) bool {
	for _, forms := range l.literals {
		if !slices.ContainsFunc(forms, func(f []byte) bool { return bytes.Contains(data, f) }) {
			return true
		}
	}
	if len(l.contains) == 0 || !l.plain || isStructured(data) {
		return false
	}
	l.text = fold.Append(l.text[:0], data)
	return !bytes.Contains(l.text, l.contains)
}

// matches checks a record of the piece against every filter but the times.
func (l *looking) matches(i int) bool {
	q, v := l.query, &l.piece.logs
	r := &v.Records[i]
	switch {
	case !l.services[r.Resource],
		!q.Trace.IsZero() && r.Trace != q.Trace,
		!q.Span.IsZero() && r.Span != q.Span,
		q.MinSeverity > 0 && rankOf(v, r) < q.MinSeverity,
		len(q.Templates) > 0 && !slices.Contains(q.Templates, l.piece.templates[i]):
		return false
	}
	for _, a := range q.Attributes {
		if !hasAttribute(v, r, a) {
			return false
		}
	}
	for _, a := range q.Without {
		if hasAttribute(v, r, a) {
			return false
		}
	}
	return len(l.contains) == 0 || l.says(v.BytesOf(r.Body))
}

// says tells that a body contains what is asked for.
func (l *looking) says(value []byte) bool {
	text, is := otlp.ValueOf(value).Chars()
	switch {
	case is && l.plain:
		l.text = fold.Append(l.text[:0], text)
		return bytes.Contains(l.text, l.contains)
	case is:
		return strings.Contains(strings.ToLower(string(text)), l.query.Contains)
	}
	var b commonv1.AnyValue
	return proto.Unmarshal(value, &b) == nil && strings.Contains(strings.ToLower(body.Text(&b)), l.query.Contains)
}

// hasAttribute tells that a record, its resource or its scope has an attribute with that value.
func hasAttribute(v *otlp.Logs, r *otlp.LogRecord, a Attribute) bool {
	says := func(value otlp.Value, ok bool) bool { return ok && string(textOf(value)) == a.Value }
	return says(v.RecordAttr(r, a.Key)) || says(v.ResourceAttr(r.Resource, a.Key)) || says(v.ScopeAttr(r.Scope, a.Key))
}

// textOf gives a value as text, a string without a copy.
func textOf(v otlp.Value) []byte {
	if b, is := v.Chars(); is {
		return b
	}
	return v.AppendText(nil)
}

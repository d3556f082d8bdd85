package assembly

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// maxSearchScan bounds the traces and blocks that one Search call examines.
const searchEffort = 50_000

// Search implements tracestore.Store. It scans candidate blocks, newest first.
func (s *diskStore) Search(q Query) (page Page, err error) {
	db, done, err := s.use()
	if err != nil {
		return Page{}, err
	}
	defer done()
	within, err := blockQuery(&q)
	if err != nil {
		return Page{}, err
	}
	s.moving.RLock()
	snapshot := db.NewSnapshot()
	s.moving.RUnlock()
	defer snapshot.Close()
	look := newLooking(s, snapshot, &q)
	hits, next, err := s.spans.Search(within, look.accept)
	if err != nil {
		return Page{}, fmt.Errorf("search: %w", err)
	}
	all := make([]*stored, len(hits))
	for i, h := range hits {
		if all[i], err = storedAt(snapshot, h.Start, h.ID); err != nil {
			return Page{}, fmt.Errorf("search: %w", err)
		}
		page.Rows = append(page.Rows, all[i].row)
	}
	s.check(all)
	if next != nil {
		page.Cursor = placeOf(*next)
	}
	return page, nil
}

// unboundedQuery matches all chunks.
func everything() blockstore.Query {
	q := blockstore.All()
	q.Effort = searchEffort
	return q
}

// blockQuery translates q for the block store.
func blockQuery(q *Query) (blockstore.Query, error) {
	in := everything()
	in.MinDuration, in.Terms, in.Limit = int64(q.MinDuration), queryTerms(q), q.Limit
	if q.MaxDuration > 0 {
		in.MaxDuration = int64(q.MaxDuration)
	}
	if !q.From.IsZero() {
		in.MinStart = blockstore.UnixNano(q.From)
	}
	if !q.Until.IsZero() {
		in.MaxStart = blockstore.UnixNano(q.Until.Add(-1))
	}
	after, err := parseCursor(q.Cursor)
	in.After = after
	return in, err
}

// searcher is the state of one search.
type looking struct {
	store *diskStore
	rows  pebble.Reader
	query *Query
	// literals holds the possible encodings of each attribute value. A match contains one of each.
	literals [][][]byte
	// Reused for each chunk.
	row  brief
	view otlp.Traces
}

func newLooking(s *diskStore, rows pebble.Reader, q *Query) looking {
	l := looking{store: s, rows: rows, query: q}
	for _, a := range q.Attributes {
		if forms := otlp.Literals(a.Value); forms != nil {
			l.literals = append(l.literals, forms)
		}
	}
	return l
}

// lacksLiteral reports whether a complete chunk lacks a queried value. This check is about 20 times
// cheaper than reading the summary and scanning the spans.
func (l *looking) lacks(h *blockstore.Hit) (bool, error) {
	if len(l.literals) == 0 {
		return false, nil
	}
	data, err := h.Data()
	if err != nil || !isWhole(data) {
		return false, err
	}
	return slices.ContainsFunc(l.literals, func(forms [][]byte) bool {
		return !slices.ContainsFunc(forms, func(f []byte) bool { return bytes.Contains(data, f) })
	}), nil
}

// accept reports whether h is the newest chunk of a matching trace.
func (l *looking) accept(h *blockstore.Hit) (bool, error) {
	fits, look, err := l.find(h)
	if !fits || !look {
		return fits, err
	}
	spans, err := l.spans(h)
	if err != nil {
		return false, err
	}
	return l.spansMatch(spans)
}

// matchSummary applies summaryView.matches if h is the newest chunk of its trace. Afterwards only
// the detached fields of the summary are valid.
func (l *looking) find(h *blockstore.Hit) (fits, look bool, err error) {
	if lacks, err := l.lacks(h); lacks || err != nil {
		return false, false, err
	}
	err = get(l.rows, rowKey(h.Start, h.ID), func(v []byte) error {
		if err := l.row.read(h.Start, v); err != nil {
			return err
		}
		if l.row.places[len(l.row.places)-1] == h.Place {
			fits, look = l.row.matches(l.query)
			l.row.own()
		}
		return nil
	})
	if errors.Is(err, ErrNotFound) {
		return false, false, nil
	}
	return fits, look, err
}

// spans reads the trace whose newest chunk is h.
func (l *looking) spans(h *blockstore.Hit) ([]Spans, error) {
	data, err := h.Data()
	if err != nil {
		return nil, err
	}
	newest, to, err := parseSpans(data)
	if err != nil {
		return nil, err
	}
	all, _, err := l.store.read(l.row.places[:len(l.row.places)-1])
	if all = append(all, newest); err == nil && to == renewsSome {
		all, _, err = distinct(all)
	}
	return all, err
}

// spansMatch evaluates the conditions that the summary cannot decide.
func (l *looking) spansMatch(all []Spans) (bool, error) {
	v, seen := &l.view, l.query.evidence()
	for _, spans := range all {
		if err := v.Scan(spans.Request, otlp.LevelFraming); err != nil {
			return false, err
		}
		for i := range v.Spans {
			service := ""
			if l.query.Service != "" {
				service = v.Service(v.Spans[i].Resource)
			}
			seen.add(v, &v.Spans[i], service)
		}
	}
	return seen.fits(), nil
}

// Matcher evaluates the span conditions of a query incrementally.
type evidence struct {
	query *Query
	// The operation and the error count only in spans of the queried service.
	served, named, failed bool
	// missing holds the attributes not seen yet.
	missing []Attribute
}

// Matcher returns a matcher for one trace.
func (q *Query) evidence() evidence {
	return evidence{query: q, served: q.Service == "", named: q.Operation == "", missing: slices.Clone(q.Attributes)}
}

// Add examines a span, whose Raw, Name, Keys, Resource and Status must be set. service may be empty
// if the query has no service.
func (e *evidence) add(v *otlp.Traces, s *otlp.Span, service string) {
	if len(e.missing) > 0 {
		e.missing = slices.DeleteFunc(e.missing, func(a Attribute) bool { return has(v, s, a) })
	}
	if e.query.Service != "" && service != e.query.Service {
		return
	}
	e.served = true
	e.failed = e.failed || s.Status == otlp.StatusError
	e.named = e.named || string(v.BytesOf(s.Name)) == e.query.Operation
}

// Matches reports whether the spans added so far satisfy the query, ignoring its time bounds.
func (e *evidence) fits() bool {
	return e.served && e.named && len(e.missing) == 0 && statusFits(e.query.Status, e.failed)
}

// hasAttribute reports whether the span, its resource or one of its events has the attribute.
func has(v *otlp.Traces, s *otlp.Span, a Attribute) bool {
	if value, ok := v.SpanAttr(s, a.Key); ok && says(value, a.Value) {
		return true
	}
	if value, ok := v.ResourceAttr(s.Resource, a.Key); ok && says(value, a.Value) {
		return true
	}
	for e := range v.Events(s) {
		if value, ok := v.DetailAttr(e, a.Key); ok && says(value, a.Value) {
			return true
		}
	}
	return false
}

// textEquals compares the text form of a value.
func says(v otlp.Value, text string) bool { return string(textOf(v)) == text }

// AddEntry is Add for an indexed span.
func (m *evidence) addEntry(v *otlp.Traces, e *entry, service string) {
	m.add(v, &otlp.Span{Raw: e.raw, Name: e.name, Keys: e.keys, Resource: e.resource, Status: e.status}, service)
}

// MatchesTimes reports whether a start in Unix nanoseconds and a duration are within the bounds.
func (q *Query) matchesTimes(start int64, duration time.Duration) bool {
	at := time.Unix(0, start)
	return duration >= q.MinDuration && (q.MaxDuration <= 0 || duration <= q.MaxDuration) &&
		(q.From.IsZero() || !at.Before(q.From)) && (q.Until.IsZero() || at.Before(q.Until))
}

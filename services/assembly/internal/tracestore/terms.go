package tracestore

import (
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Kinds of index terms.
const (
	termService uint64 = iota + 1
	termOperation
	termServiceOperation
	termFailed // by service; the empty service means any
	termAttribute
	termTenant
)

// TenantTerm returns the index term that all traces of a tenant have.
func TenantTerm(tenant string) uint64 { return blockstore.Term(termTenant, []byte(tenant), nil) }

// serviceTerm returns the prefix that a service ID shares with every filter that matches it.
func serviceTerm(service string) []byte {
	prefix, _, _ := strings.Cut(service, ",")
	return []byte(prefix)
}

// Indexer derives the statistics of spans and their index terms, which are hashes of their searchable
// values. It is not safe for concurrent use.
type Indexer struct {
	terms      []uint64
	statistics *filter.StatisticsBuilder
	entities   entity.Cache

	// Reused for each request.
	view       otlp.Traces
	serviceIDs []string // by resource
	text       []byte
}

// NewIndexer returns an empty Indexer.
func NewIndexer() *Indexer {
	x := new(Indexer)
	x.statistics = filter.NewStatisticsBuilder(x.attribute)
	return x
}

// maxIdleTerms is the largest buffer of terms that Reset keeps.
const maxIdleTerms = 1 << 16

// Reset discards the added spans.
func (x *Indexer) Reset() {
	x.statistics.Reset()

	x.terms = x.terms[:0]
	if cap(x.terms) > maxIdleTerms {
		x.terms = nil
	}
	if cap(x.view.Spans) > model.MaxIdleSpans {
		x.view = otlp.Traces{}
	}
}

// Add adds the spans of a chunk and does not retain them. It fails if they are malformed.
func (x *Indexer) Add(spans *model.Spans, kind model.ChunkKind) error {
	v := &x.view
	defer func() { v.Bytes = nil }()

	if err := v.Scan(spans.Request, otlp.LevelFraming); err != nil {
		return err
	}

	x.serviceIDs = x.serviceIDs[:0]
	for i := range int32(len(v.Resources)) {
		x.serviceIDs = append(x.serviceIDs, x.entities.Resolve(&v.Groups, i).ServiceID)
	}

	x.terms = append(x.terms, TenantTerm(spans.Tenant))
	for i := range v.Spans {
		x.span(&v.Spans[i])
	}

	service := func(resource int32) string { return entity.ServiceName(x.serviceIDs[resource]) }
	if kind == model.ChunkComplete {
		x.statistics.AddTrace(v, service)
	} else {
		x.statistics.AddSpans(v, service)
	}

	return nil
}

// Terms returns the terms of the added spans, possibly more than once each. They are valid until Reset.
func (x *Indexer) Terms() []uint64 { return x.terms }

// AppendStatistics appends the filter.Statistics of the added spans. Call Reset before adding more.
func (x *Indexer) AppendStatistics(dst []byte) []byte { return x.statistics.AppendTo(dst) }

// span adds the terms of the model.Group of s.
func (x *Indexer) span(s *otlp.Span) {
	service, operation := serviceTerm(x.serviceIDs[s.Resource]), x.view.BytesOf(s.Name)
	x.terms = append(x.terms,
		blockstore.Term(termService, service, nil),
		blockstore.Term(termOperation, nil, operation),
		blockstore.Term(termServiceOperation, service, operation),
	)

	if s.Status == otlp.StatusError {
		x.terms = append(x.terms, blockstore.Term(termFailed, service, nil), blockstore.Term(termFailed, nil, nil))
	}
}

func (x *Indexer) attribute(key []byte, v otlp.Value) {
	filter.IndexTexts(key, v, &x.text, func(key, text []byte) { x.terms = append(x.terms, blockstore.Term(termAttribute, key, text)) })
}

// Equalities returns the equalities that the attributes and filters of q imply.
func (q *Query) Equalities() []filter.Term {
	all := filter.Terms(filter.AllOf(q.Filters...))
	for _, a := range q.Attributes {
		all = append(all, filter.Term{Key: a.Key, Text: a.Value})
	}
	return all
}

// Terms returns the index terms that a matching trace must have.
func (q *Query) Terms() []uint64 {
	service, operation := serviceTerm(q.Service), []byte(q.Operation)
	all := []uint64{TenantTerm(q.Tenant)}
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

	for _, t := range q.Equalities() {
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

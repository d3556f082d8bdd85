package tracestore

import (
	"iter"
	"slices"
	"strings"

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

// Limits of the resource cache, which is cleared when full.
const maxCachedResources, maxCachedResourceBytes = 1000, 4 << 10

// Indexer derives the index terms of traces, which are hashes of their searchable values. The zero
// value is ready to use. It is not safe for concurrent use.
type Indexer struct {
	terms []uint64
	view  otlp.Traces
	text  []byte
	// resources caches the terms of encoded resources, which many traces share.
	resources map[string][]uint64
}

// AppendTerms appends the terms of a trace, possibly more than once each. groups must be complete.
func (x *Indexer) AppendTerms(dst []uint64, tenant string, groups []model.Group, all []model.Spans) ([]uint64, error) {
	x.terms = append(dst, TenantTerm(tenant))
	x.groups(groups)

	for i := range all {
		if err := x.attributes(&all[i]); err != nil {
			return dst, err
		}
	}
	return x.terms, nil
}

func (x *Indexer) groups(groups []model.Group) {
	for _, g := range groups {
		service, operation := serviceTerm(g.Service), []byte(g.Operation)
		x.terms = append(x.terms, blockstore.Term(termService, service, nil), blockstore.Term(termOperation, nil, operation), blockstore.Term(termServiceOperation, service, operation))
		if g.Failed {
			x.terms = append(x.terms, blockstore.Term(termFailed, service, nil), blockstore.Term(termFailed, nil, nil))
		}
	}
}

// attributes indexes the attributes in all scopes.
func (x *Indexer) attributes(spans *model.Spans) error {
	x.view.Spans = slices.Grow(x.view.Spans[:0], spans.Count())
	if err := x.view.Scan(spans.Request, otlp.LevelFraming); err != nil {
		return err
	}

	for i := range x.view.Resources {
		x.resource(int32(i))
	}

	for i := range x.view.Scopes {
		for key, value := range x.view.ScopeAttrs(int32(i)) {
			x.attribute(key, value)
		}
	}

	for i := range x.view.Spans {
		s := &x.view.Spans[i]
		for key, value := range x.view.SpanAttrs(s) {
			x.attribute(key, value)
		}
		if s.Events > 0 {
			x.eventsOrLinks(x.view.Events(s))
		}
		if s.Links > 0 {
			x.eventsOrLinks(x.view.Links(s))
		}
	}
	return nil
}

func (x *Indexer) eventsOrLinks(all iter.Seq[otlp.EventOrLink]) {
	for e := range all {
		for key, value := range x.view.EventOrLinkAttrs(e) {
			x.attribute(key, value)
		}
	}
}

// resource indexes the attributes of resource i.
func (x *Indexer) resource(i int32) {
	bytes := x.view.BytesOf(x.view.Resources[i].Self)
	if known, ok := x.resources[string(bytes)]; ok {
		x.terms = append(x.terms, known...)
		return
	}

	from := len(x.terms)
	for key, value := range x.view.ResourceAttrs(i) {
		x.attribute(key, value)
	}
	if len(bytes) > maxCachedResourceBytes {
		return
	}
	if x.resources == nil || len(x.resources) == maxCachedResources {
		x.resources = make(map[string][]uint64)
	}

	x.resources[string(bytes)] = slices.Clone(x.terms[from:])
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

package query

import (
	"errors"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/storage/groupby"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// searchRequest converts a query, without its cursor, to its protobuf form.
func searchRequest(q *tracestore.Query) *assemblyv1.SearchTracesRequest {
	req := &assemblyv1.SearchTracesRequest{Service: q.Service, Operation: q.Operation, Status: q.Status, PageSize: int32(q.Limit)}
	if q.MinDuration > 0 {
		req.MinDuration = durationpb.New(q.MinDuration)
	}
	if q.MaxDuration > 0 {
		req.MaxDuration = durationpb.New(q.MaxDuration)
	}
	if !q.From.IsZero() {
		req.StartTime = timestamppb.New(q.From)
	}
	if !q.Until.IsZero() {
		req.EndTime = timestamppb.New(q.Until)
	}
	for _, a := range q.Attributes {
		req.Attribute = append(req.Attribute, a.Key+"="+a.Value)
	}
	for _, e := range q.Filters {
		req.Filter = append(req.Filter, e.String())
	}
	return req
}

// aggregateRequest converts an aggregation to its protobuf form.
func aggregateRequest(g *tracestore.Grouping, q *tracestore.Query) *assemblyv1.AggregateTracesRequest {
	req := &assemblyv1.AggregateTracesRequest{Traces: searchRequest(q), Step: durationpb.New(g.Step)}
	if g.Traces {
		req.Unit = assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES
	}
	for _, k := range g.Keys {
		req.GroupBy = append(req.GroupBy, k.String())
	}
	return req
}

// EncodePart converts the result of a local read for a peer response.
func EncodePart(r *Trace, err error) (*assemblyv1.TracePart, error) {
	part := new(assemblyv1.TracePart)
	switch {
	case errors.Is(err, tracestore.ErrNotFound):
		return part, nil
	case errors.Is(err, tracestore.ErrClosed):
		return nil, err
	case err != nil:
		part.Error = err.Error()
		return part, nil
	}
	part.Corrupt, part.State = r.Summary.Corrupt, assemblyv1.ControlState(r.State+1)
	for i := range r.Spans {
		part.Spans = append(part.Spans, model.AppendChunk(nil, &r.Spans[i], model.ChunkComplete))
	}
	part.Summary, err = model.AppendSummary(nil, r.Summary)
	return part, err
}

// parsePart is the inverse of EncodePart.
func parsePart(part *assemblyv1.TracePart) (*Trace, error) {
	if part.GetError() != "" {
		return nil, errors.New(part.GetError())
	}
	if len(part.GetSummary()) == 0 {
		return nil, tracestore.ErrNotFound
	}
	summary, err := model.ParseSummary(part.GetSummary())
	if err != nil {
		return nil, err
	}
	r := &Trace{Summary: summary, State: control.State(max(part.GetState(), 1) - 1)}
	for _, b := range part.GetSpans() {
		spans, _, err := model.ParseChunk(b)
		if err != nil {
			return nil, err
		}
		r.Spans = append(r.Spans, spans)
	}
	if part.GetCorrupt() {
		summary.MarkCorrupt()
	}
	return r, nil
}

// peerTable is the aggregation result of one peer.
type peerTable struct {
	node string
	*groupby.Table
}

// GetNode implements fanout.Response.
func (t *peerTable) GetNode() string { return t.node }

func parseTable(resp *assemblyv1.PeerServiceAggregateTracesResponse) (*peerTable, error) {
	t := &peerTable{resp.GetNode(), groupby.New(tracestore.MaxAggregateGroups)}
	for _, m := range resp.GetGroups() {
		g, err := parseGroup(m)
		if err != nil {
			return nil, err
		}
		t.MergeRow(groupby.Row{Key: string(m.GetKey()), Group: g})
	}
	other, err := parseGroup(resp.GetOther())
	if err != nil {
		return nil, err
	}
	t.MergeOther(other)
	return t, nil
}

func parseGroup(m *assemblyv1.PartialAggregate) (*groupby.Group, error) {
	g := &groupby.Group{Kept: m.GetKept(), Count: m.GetCount(), Failed: m.GetFailed(), Max: m.GetMax()}
	at := 0
	for i, delta := range m.GetBuckets() {
		if at += int(delta); i >= len(m.GetWeights()) || !g.AddBucket(at, m.GetWeights()[i]) {
			return nil, errors.New("invalid histogram bucket in aggregate group")
		}
	}
	return g, nil
}

// EncodeGroup converts an aggregate group for a peer response.
func EncodeGroup(key string, g *groupby.Group) *assemblyv1.PartialAggregate {
	m := &assemblyv1.PartialAggregate{Key: []byte(key), Kept: g.Kept, Count: g.Count, Failed: g.Failed, Max: g.Max}
	before := 0
	for at, weight := range g.Durations() {
		m.Buckets, m.Weights, before = append(m.Buckets, uint32(at-before)), append(m.Weights, weight), at
	}
	return m
}

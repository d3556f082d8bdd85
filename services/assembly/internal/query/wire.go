package query

import (
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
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

	for _, e := range q.Excluded {
		req.Exclude = append(req.Exclude, e.String())
	}
	return req
}

// EncodePart converts the local part of a live trace for a peer response.
func EncodePart(live livetraces.Snapshot) *assemblyv1.LiveTracePart {
	part := &assemblyv1.LiveTracePart{State: assemblyv1.ControlState(live.State + 1)}
	for i := range live.Spans {
		part.Spans = append(part.Spans, model.AppendChunk(nil, &live.Spans[i], model.ChunkComplete))
	}
	return part
}

// parsePart is the inverse of EncodePart.
func parsePart(part *assemblyv1.LiveTracePart) (live livetraces.Snapshot, err error) {
	live.State = control.State(max(part.GetState(), 1) - 1)
	for _, b := range part.GetSpans() {
		spans, _, err := model.ParseChunk(b)
		if err != nil {
			return live, err
		}

		live.Spans = append(live.Spans, spans)
	}
	return live, nil
}

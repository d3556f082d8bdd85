package lookup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// endless serves unlimited single-span traces. Every third GetTrace returns NOT_FOUND.
type endless struct {
	Assembly
	at, reads int
}

func (e *endless) SearchTraces(_ context.Context, in *assemblyv1.SearchTracesRequest, _ ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error) {
	resp := &assemblyv1.SearchTracesResponse{NextPageToken: "more"}
	for range in.GetPageSize() {
		e.at++
		resp.Traces = append(resp.Traces, &assemblyv1.TraceSummary{TraceId: fmt.Sprint(e.at)})
	}
	return resp, nil
}

func (e *endless) GetTrace(_ context.Context, in *assemblyv1.GetTraceRequest, _ ...grpc.CallOption) (*assemblyv1.GetTraceResponse, error) {
	if e.reads++; e.reads%3 == 0 {
		return nil, status.Error(codes.NotFound, "deleted")
	}
	return &assemblyv1.GetTraceResponse{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{
		Spans: []*tracev1.Span{{Name: in.GetTraceId()}},
	}}}}}, nil
}

func TestSearchStopsAtScanLimit(t *testing.T) {
	query := func(limit int, match func(*Span) bool) Query {
		return Query{Prefilter: new(assemblyv1.SearchTracesRequest), Find: Each(match), Limit: limit}
	}
	found := 0
	for hit, err := range Search(t.Context(), new(endless), query(5, func(s *Span) bool { return s.GetName() != "1" })) {
		require.NoError(t, err)
		require.Len(t, slices.Collect(hit.Spans()), 1)
		found++
	}
	require.Equal(t, 5, found)

	client, last := new(endless), error(nil)
	for _, err := range Search(t.Context(), client, query(5, func(s *Span) bool { return s.GetName() == "7" })) {
		last = err
	}
	var tooMany *TooManyError
	require.True(t, errors.As(last, &tooMany))
	require.Equal(t, 1, tooMany.Found)
	require.Equal(t, ScanLimit, client.reads)
	require.Equal(t, codes.OutOfRange, status.Code(last))
}

// testSpan holds a span's IDs and the index of its resolved parent, or -1.
type testSpan struct {
	id, parent  uint64
	parentIndex int
	position    assemblyv1.SpanPlace
}

func TestNormalizeSpanIDs(t *testing.T) {
	child, root, orphan, cut := assemblyv1.SpanPlace_SPAN_PLACE_CHILD, assemblyv1.SpanPlace_SPAN_PLACE_ROOT, assemblyv1.SpanPlace_SPAN_PLACE_ORPHAN, assemblyv1.SpanPlace_SPAN_PLACE_CYCLE_CUT
	for name, c := range map[string]struct {
		given []testSpan
		want  [][2]uint64 // ids and parents
	}{
		"valid trace is unchanged":               {[]testSpan{{9, 0, -1, root}, {8, 9, 0, child}, {7, 5, -1, orphan}}, [][2]uint64{{9, 0}, {8, 9}, {7, 5}}},
		"the client keeps a shared id":           {[]testSpan{{1, 0, 1, child}, {1, 0, -1, root}, {2, 1, 0, child}}, [][2]uint64{{3, 1}, {1, 0}, {2, 3}}},
		"first unrelated span keeps a shared ID": {[]testSpan{{1, 0, -1, root}, {1, 0, -1, root}, {1, 0, -1, root}}, [][2]uint64{{1, 0}, {2, 0}, {3, 0}}},
		"ID of a missing parent is not reused":   {[]testSpan{{1, 2, -1, orphan}, {1, 2, -1, orphan}}, [][2]uint64{{1, 2}, {3, 2}}},
		"a cycle is cut":                         {[]testSpan{{1, 2, -1, cut}, {2, 1, 0, child}}, [][2]uint64{{1, 0}, {2, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			scope := new(tracev1.ScopeSpans)
			trace := &assemblyv1.GetTraceResponse{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{scope}}}}
			for _, p := range c.given {
				span, note := &tracev1.Span{SpanId: binary.BigEndian.AppendUint64(nil, p.id)}, &assemblyv1.SpanNote{Place: p.position}
				if p.parent != 0 {
					span.ParentSpanId = binary.BigEndian.AppendUint64(nil, p.parent)
				}
				if p.parentIndex >= 0 {
					up := uint32(p.parentIndex)
					note.Parent = &up
				}

				scope.Spans, trace.SpanNotes = append(scope.Spans, span), append(trace.SpanNotes, note)
			}
			NormalizeSpanIDs(trace)
			var got [][2]uint64
			for s := range Spans(trace) {
				got = append(got, [2]uint64{idToUint(s.GetSpanId()), idToUint(s.GetParentSpanId())})
			}
			require.Equal(t, c.want, got)
		})
	}
}

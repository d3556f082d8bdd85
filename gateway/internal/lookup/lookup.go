// Package lookup searches live and stored traces for the Jaeger and Tempo APIs.
//
// Assembly selects the traces by evaluating filters. Search fetches them to find the matching spans,
// and to evaluate conditions that relate several spans.
package lookup

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/filter"
)

const (
	// ScanLimit is the maximum number of traces a search reads.
	ScanLimit = 2000
	// maxPage is assembly's maximum page size.
	maxPage = 200
	// MaxAttributes is the maximum number of attribute filters that assembly accepts.
	MaxAttributes = 10
)

// Assembly is the subset of the assembly client used by this package.
type Assembly interface {
	SearchTraces(context.Context, *assemblyv1.SearchTracesRequest, ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error)
	GetTrace(context.Context, *assemblyv1.GetTraceRequest, ...grpc.CallOption) (*assemblyv1.GetTraceResponse, error)
	ListServices(context.Context, *assemblyv1.ListServicesRequest, ...grpc.CallOption) (*assemblyv1.ListServicesResponse, error)
}

// Query selects traces with matching spans.
type Query struct {
	// Prefilter selects candidate traces. Search overwrites its filters and pagination fields.
	Prefilter *assemblyv1.SearchTracesRequest
	// Filters must be implied by Find, and number at most filter.MaxPerSearch. If one requires a
	// trace ID, that trace is the only candidate and Prefilter is ignored.
	Filters []filter.Expr
	// Overlap also selects traces that start up to MaxLookback before Prefilter.StartTime and end
	// after it.
	Overlap bool
	// Find returns the matching spans of a trace, or nil.
	Find func(trace []Span) []Set
	// Limit is the maximum number of results. It must be positive.
	Limit int
	// SkipTooLarge omits the traces that exceed the memory of a query, instead of failing. It suits a sample.
	SkipTooLarge bool
}

// Hit is a matching trace.
type Hit struct {
	*assemblyv1.GetTraceResponse
	// All holds every span of the trace.
	All []Span
	// Sets holds the matching spans and is never empty.
	Sets []Set
	// Read is the number of traces read so far.
	Read int
}

// TooManyError reports that a search reached ScanLimit.
type TooManyError struct{ Found int }

func (e *TooManyError) Error() string {
	return fmt.Sprintf("search limit reached: found %d traces among the newest %d candidates; narrow the time range or filter by service, name or attribute",
		e.Found, ScanLimit)
}

// GRPCStatus returns an OUT_OF_RANGE status.
func (e *TooManyError) GRPCStatus() *status.Status { return status.New(codes.OutOfRange, e.Error()) }

// Search yields matching traces, newest first, and stops after an error. The error is a
// *TooManyError if older candidates were not scanned.
func Search(ctx context.Context, client Assembly, q Query) iter.Seq2[*Hit, error] {
	return func(yield func(*Hit, error) bool) {
		found, read := 0, 0
		for row, err := range q.candidates(ctx, client) {
			if err == nil && read == ScanLimit {
				err = &TooManyError{Found: found}
			}
			if err != nil {
				yield(nil, err)
				return
			}
			read++
			trace, err := client.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: row.GetTraceId()})
			if status.Code(err) == codes.NotFound { // dropped or deleted since the search
				continue
			}
			if q.SkipTooLarge && status.Code(err) == codes.ResourceExhausted {
				continue
			}
			if err != nil {
				yield(nil, err)
				return
			}

			hit := &Hit{GetTraceResponse: trace, Read: read}
			if hit.All, err = Index(trace); err != nil {
				yield(nil, err)
				return
			}
			if hit.Sets = q.Find(hit.All); len(hit.Sets) == 0 {
				continue
			}
			found++
			if !yield(hit, nil) || found == q.Limit {
				return
			}
		}
	}
}

// candidates yields the traces that satisfy the filters. Only their IDs are certain to be set.
func (q *Query) candidates(ctx context.Context, client Assembly) iter.Seq2[*assemblyv1.TraceSummary, error] {
	for _, e := range q.Filters {
		for _, t := range filter.Terms(e) {
			if _, err := id.ParseTrace(t.Text); t.Intrinsic == filter.TraceID && err == nil {
				return func(yield func(*assemblyv1.TraceSummary, error) bool) {
					yield(&assemblyv1.TraceSummary{TraceId: t.Text}, nil)
				}
			}
		}
	}

	q.Prefilter.Filter = FilterTexts(q.Filters)
	if q.Overlap {
		return overlapping(ctx, client, q.Prefilter, q.Limit)
	}
	return Summaries(ctx, client, q.Prefilter, q.Limit)
}

// FilterTexts formats filters for a search request. It omits those that exceed the limits after
// formatting or combining conditions, so the caller must evaluate the results.
func FilterTexts(filters []filter.Expr) (texts []string) {
	for _, e := range filters {
		if text := e.String(); len(text) <= filter.MaxLength && filter.Depth(e) <= filter.MaxDepth {
			texts = append(texts, text)
		}
	}
	return texts
}

// Summaries yields all results of search, newest first. wanted is a page size hint.
func Summaries(ctx context.Context, client Assembly, search *assemblyv1.SearchTracesRequest, wanted int) iter.Seq2[*assemblyv1.TraceSummary, error] {
	search.PageSize = int32(min(max(wanted, 20), maxPage))
	return func(yield func(*assemblyv1.TraceSummary, error) bool) {
		for {
			page, err := client.SearchTraces(ctx, search)
			if err != nil {
				yield(nil, err)
				return
			}

			for _, row := range page.GetTraces() {
				if !yield(row, nil) {
					return
				}
			}
			if search.PageToken = page.GetNextPageToken(); search.PageToken == "" {
				return
			}
		}
	}
}

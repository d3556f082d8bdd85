// Package tracelogs finds the log records of a trace. It collects the input of package correlate from
// the log store, the assembly service and the metric store.
package tracelogs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/correlate"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	peerTimeout = 5 * time.Second
	maxMatches  = 1000
)

// TraceClient is the part of the AssemblyService that a Finder uses.
type TraceClient interface {
	GetTrace(context.Context, *assemblyv1.GetTraceRequest, ...grpc.CallOption) (*assemblyv1.GetTraceResponse, error)
	SearchTraces(context.Context, *assemblyv1.SearchTracesRequest, ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error)
}

// MetricClient is the part of the SeriesService that a Finder uses.
type MetricClient interface {
	ReadIncrements(context.Context, *anomalyv1.ReadIncrementsRequest, ...grpc.CallOption) (*anomalyv1.ReadIncrementsResponse, error)
}

// Finder correlates traces and records. It is safe for concurrent use.
type Finder struct {
	Traces  TraceClient
	Metrics MetricClient
	// ScanLimit is the logstore.Query.ScanLimit of each search.
	ScanLimit int
}

// Find returns the records that match a trace of the context's tenant, oldest first. It returns the
// errors of the store. Failures of other services are reported as warnings.
func (f Finder) Find(ctx context.Context, store logstore.Reader, trace id.Trace, minConfidence float64) (*logsv1.GetTraceLogsResponse, error) {
	out := new(logsv1.GetTraceLogsResponse)
	in, err := f.readTrace(ctx, trace)
	if status.Code(err) == codes.NotFound {
		out.Warnings = append(out.Warnings, "The trace is not stored, so records were matched only by trace ID.")
	} else if err != nil {
		out.Warnings = append(out.Warnings, "Records were matched only by trace ID: "+err.Error())
	}

	records, complete, err := f.candidates(ctx, store, queries(trace, in.Trace.Spans))
	if err != nil {
		return nil, err
	}
	if !complete {
		out.Warnings = append(out.Warnings, "The search limit was reached, so some records may be missing.")
	}

	for _, r := range records {
		in.Records = append(in.Records, toRecord(r))
	}

	matches := correlate.Correlate(in)
	// Concurrent traces are expensive to read and affect only inferred matches.
	if slices.ContainsFunc(matches, isInferred) {
		if err := f.addConcurrent(ctx, &in, matches); err != nil {
			out.Warnings = append(out.Warnings, "Confidence may be overestimated: "+err.Error())
		}

		matches = correlate.Correlate(in)
	}

	matches = slices.DeleteFunc(matches, func(m correlate.Match) bool { return m.Confidence < minConfidence })
	addMatches(out, records, matches)
	return out, nil
}

func isInferred(m correlate.Match) bool { return m.Method > correlate.ByTraceIDInText }

// readTrace returns an input without spans if it fails.
func (f Finder) readTrace(ctx context.Context, trace id.Trace) (correlate.Input, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()

	found, err := f.Traces.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: trace.String()})
	return correlate.Input{Trace: toTrace(trace.String(), found)}, err
}

func addMatches(out *logsv1.GetTraceLogsResponse, records []*logsv1.LogRecord, matches []correlate.Match) {
	if len(matches) > maxMatches {
		out.Warnings = append(out.Warnings, fmt.Sprintf("Only the %d most confident of %d matches are listed.", maxMatches, len(matches)))
		slices.SortStableFunc(matches, func(a, b correlate.Match) int { return cmp.Compare(b.Confidence, a.Confidence) })
		matches = matches[:maxMatches]
	}

	for _, m := range matches {
		out.Matches = append(out.Matches, &logsv1.LogMatch{
			Log: records[m.Record], Method: methods[m.Method], SpanId: m.SpanID, Confidence: m.Confidence, Keywords: m.Keywords,
		})
	}
	slices.SortStableFunc(out.Matches, func(a, b *logsv1.LogMatch) int {
		return a.GetLog().GetTime().AsTime().Compare(b.GetLog().GetTime().AsTime())
	})
}

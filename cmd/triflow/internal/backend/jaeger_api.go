package backend

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

const (
	// jaegerLimit is low because results contain all spans.
	jaegerLimit = 500
	// indexRowsPerTrace is the number of index rows that Jaeger reads from Cassandra for each requested
	// trace. Each span has a row, so a search for large traces ends before it has jaegerLimit results.
	indexRowsPerTrace = 3
)

var (
	errDraftOTLP = errors.New("API v3 returns a draft of OTLP/JSON")

	// base64TraceID identifies the draft.
	base64TraceID = regexp.MustCompile(`"traceId": ?"[^"]{22}=="`)
)

// jaegerAPI uses the HTTP binding of API v3. It falls back to the internal API of the UI for servers
// that lack v3, or whose v3 predates the stable OTLP/JSON. It is safe for concurrent use.
type jaegerAPI struct {
	*client
	usesFallback atomic.Bool
}

// jaegerQuery selects the traces in which a span starts in a range.
type jaegerQuery struct {
	Range
	operation
	limit int
}

// matches reports whether a span satisfies the query.
func (q jaegerQuery) matches(op operation, start time.Time) bool {
	hasName := q.name == "" || q.name == op.name

	return op.service == q.service && hasName && q.contains(start)
}

// operation is a span name of a service. In a query, an empty name matches all.
type operation struct{ service, name string }

type jaegerTrace struct {
	id    string
	start time.Time
	spans int
	// matchingSpans is the number of spans that satisfy the query.
	matchingSpans int
	// decode is deferred, because most results repeat those of another service.
	decode func() (*tracev1.TracesData, error)
}

func (t *jaegerTrace) addSpan(q jaegerQuery, op operation, start time.Time) {
	if t.spans == 0 || start.Before(t.start) {
		t.start = start
	}

	t.spans++

	if q.matches(op, start) {
		t.matchingSpans++
	}
}

// indexUsage returns the share of the index rows of one search that the traces occupy.
func indexUsage(traces []jaegerTrace) float64 {
	rows := 0
	for _, t := range traces {
		rows += t.matchingSpans
	}

	return float64(rows) / (indexRowsPerTrace * jaegerLimit)
}

func (a *jaegerAPI) listServices(ctx context.Context) ([]string, error) {
	var response struct{ Services, Data []string }

	err := a.getJSON(ctx, "/api/v3/services", nil, &response)
	if err == nil || errors.Is(err, errTimeout) || errors.Is(err, errUnreachable) {
		return response.Services, err
	}

	a.usesFallback.Store(true)
	err = a.getJSON(ctx, "/api/services", nil, &response)
	return response.Data, err
}

// listOperations returns the span names that a service has had at any time.
func (a *jaegerAPI) listOperations(ctx context.Context, service string) (all []operation, err error) {
	path := "/api/v3/operations"
	if a.usesFallback.Load() {
		path = "/api/operations"
	}

	var response struct{ Operations, Data []struct{ Name string } }
	if err := a.getJSON(ctx, path, url.Values{"service": {service}}, &response); err != nil {
		return nil, err
	}

	for _, op := range append(response.Operations, response.Data...) {
		all = append(all, operation{service: service, name: op.Name})
	}
	return all, nil
}

func (a *jaegerAPI) find(ctx context.Context, q jaegerQuery) ([]jaegerTrace, error) {
	// Cassandra excludes both ends of a range, so neither of two adjacent searches would find a span between them.
	q.Start = q.Start.Add(-time.Microsecond)

	if !a.usesFallback.Load() {
		traces, err := a.findV3(ctx, q)
		if !errors.Is(err, errDraftOTLP) {
			return traces, err
		}
		a.usesFallback.Store(true)
	}
	return a.findFallback(ctx, q)
}

func (a *jaegerAPI) findV3(ctx context.Context, q jaegerQuery) ([]jaegerTrace, error) {
	body, err := a.get(ctx, "/api/v3/traces", url.Values{
		// Otherwise Jaeger adjusts clocks and sorts attributes. The in-memory store of 2.12 shares its traces
		// between searches, so concurrent ones can then damage them. See test/upstream/jaeger-memory-read-modifies-trace.sh.
		"query.raw_traces":     {"true"},
		"query.service_name":   {q.service},
		"query.operation_name": {q.name},
		"query.start_time_min": {q.Start.UTC().Format(time.RFC3339Nano)},
		"query.start_time_max": {q.End.UTC().Format(time.RFC3339Nano)},
		"query.search_depth":   {strconv.Itoa(q.limit)},
		"query.num_traces":     {strconv.Itoa(q.limit)}, // its former name
	}, "application/json")

	switch {
	case hasStatus(err, http.StatusNotFound): // no results
		return nil, nil
	case err != nil:
		return nil, err
	case base64TraceID.Match(body):
		return nil, errDraftOTLP
	}

	data := new(tracev1.TracesData)
	stream := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowInvalidUTF8(true))

	for {
		chunk, err := stream.ReadValue()
		if errors.Is(err, io.EOF) {
			return splitTraces(q, data), nil
		}
		if err == nil {
			err = mergeChunk(data, chunk)
		}
		if err != nil {
			return nil, fmt.Errorf("search for %s: %w", q.service, err)
		}
	}
}

func mergeChunk(data *tracev1.TracesData, text []byte) error {
	var chunk struct{ Result jsontext.Value }
	if err := unmarshal(text, &chunk); err != nil {
		return err
	}
	if chunk.Result == nil {
		return fmt.Errorf("unexpected response: %.300s", text)
	}

	// Items with invalid IDs are reported when the requests are validated.
	encoded, _, err := otlp.Transcode(nil, otlp.SignalTraces, chunk.Result, maxResponseBytes)
	if err != nil {
		return err
	}
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(encoded, data)
}

// splitTraces groups spans by their trace ID.
func splitTraces(q jaegerQuery, data *tracev1.TracesData) (traces []jaegerTrace) {
	var contents []*tracev1.TracesData

	indexes := map[string]int{}

	for _, resource := range data.GetResourceSpans() {
		service := serviceOf(resource)

		for _, scope := range resource.GetScopeSpans() {
			for _, span := range scope.GetSpans() {
				id := string(span.GetTraceId())
				if _, ok := indexes[id]; !ok {
					content := new(tracev1.TracesData)
					indexes[id] = len(traces)
					contents = append(contents, content)
					traces = append(traces, jaegerTrace{id: id, decode: func() (*tracev1.TracesData, error) { return content, nil }})
				}

				i := indexes[id]
				traces[i].addSpan(q, operation{service: service, name: span.GetName()}, time.Unix(0, int64(span.GetStartTimeUnixNano())))
				contents[i].ResourceSpans = append(contents[i].ResourceSpans, &tracev1.ResourceSpans{
					Resource:   resource.GetResource(),
					ScopeSpans: []*tracev1.ScopeSpans{{Scope: scope.GetScope(), Spans: []*tracev1.Span{span}}},
				})
			}
		}
	}
	return traces
}

func (a *jaegerAPI) findFallback(ctx context.Context, q jaegerQuery) (traces []jaegerTrace, err error) {
	var response struct {
		Data   []jsontext.Value
		Errors []struct{ Msg string }
	}

	err = a.getJSON(ctx, "/api/traces", url.Values{
		"service":   {q.service},
		"operation": {q.name},
		"start":     {strconv.FormatInt(q.Start.UnixMicro(), 10)},
		"end":       {strconv.FormatInt(q.End.UnixMicro(), 10)},
		"limit":     {strconv.Itoa(q.limit)},
	}, &response)
	if err != nil {
		return nil, err
	}
	if len(response.Errors) > 0 && len(response.Data) == 0 {
		return nil, fmt.Errorf("search for %s: %.300s", q.service, response.Errors[0].Msg)
	}

	for _, text := range response.Data {
		var summary struct {
			TraceID string
			Spans   []struct {
				OperationName, ProcessID string
				StartTime                uint64
			}
			Processes map[string]struct{ ServiceName string }
		}
		if err := unmarshal(text, &summary); err != nil {
			return nil, fmt.Errorf("search for %s: %w", q.service, err)
		}

		t := jaegerTrace{id: summary.TraceID, decode: func() (*tracev1.TracesData, error) { return jaeger.Read(fmt.Appendf(nil, "[%s]", text)) }}
		for _, span := range summary.Spans {
			op := operation{service: summary.Processes[span.ProcessID].ServiceName, name: span.OperationName}
			t.addSpan(q, op, time.UnixMicro(int64(span.StartTime)))
		}

		traces = append(traces, t)
	}
	return traces, nil
}

package tempoapi

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/params"
	"github.com/triflow/triflow/gateway/internal/traceql"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/translator/jaeger"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	defaultLimit = 20
	// defaultSpans is the default number of spans returned per spanset.
	defaultSpans = 3
)

type searchResponse struct {
	Traces  []row   `json:"traces"`
	Metrics metrics `json:"metrics"`
}

type row struct {
	TraceID     string    `json:"traceID"`
	RootService string    `json:"rootServiceName,omitempty"`
	RootName    string    `json:"rootTraceName,omitempty"`
	StartNS     string    `json:"startTimeUnixNano"`
	DurationMS  int64     `json:"durationMs,omitempty"`
	SpanSets    []spanSet `json:"spanSets,omitempty"`
}

type spanSet struct {
	Spans      []span            `json:"spans"`
	Matched    int               `json:"matched"`
	Attributes []json.RawMessage `json:"attributes,omitempty"`
}

type span struct {
	SpanID     string            `json:"spanID"`
	Name       string            `json:"name,omitempty"`
	StartNS    string            `json:"startTimeUnixNano"`
	DurationNS string            `json:"durationNanos"`
	Attributes []json.RawMessage `json:"attributes,omitempty"`
}

// metrics reports search progress. Completed < Total means that older traces were not scanned.
type metrics struct {
	Traces    int `json:"inspectedTraces,omitempty"`
	Completed int `json:"completedJobs"`
	Total     int `json:"totalJobs"`
}

// search runs as one query, because its response collects the results of many calls.
func (a *API) search(r *http.Request) (response any, err error) {
	err = a.Memory.RunQuery(r.Context(), func(ctx context.Context) (err error) {
		response, err = a.runSearch(r.WithContext(ctx))
		return err
	})
	return response, membudget.QueryStatus(err)
}

func (a *API) runSearch(r *http.Request) (any, error) {
	q := params.Values{Values: r.URL.Query()}
	prefilter := parseTimeRange(&q)
	prefilter.MinDuration, prefilter.MaxDuration = parseDuration(&q, "minDuration"), parseDuration(&q, "maxDuration")
	limit, spans := q.Number("limit", defaultLimit), q.Number("spss", defaultSpans)
	text := q.Get("q")
	if text != "" && q.Get("tags") != "" {
		q.Reject("tags", "cannot be combined with q")
	}

	query, err := traceql.Parse(text)
	switch {
	case text == "":
		parseTags(&q, prefilter)
	case err != nil:
		q.Reject("q", "invalid TraceQL query: %v", err)
	}
	if err := q.Err(); err != nil {
		return nil, err
	}

	out := searchResponse{Traces: []row{}, Metrics: metrics{Completed: 1, Total: 1}}
	if text == "" {
		err = out.byTags(r.Context(), a.Assembly, prefilter, limit)
	} else {
		err = out.bySpans(r.Context(), lookup.Search(r.Context(), a.Assembly, lookup.Query{Prefilter: prefilter, Filters: query.Filters(), Find: query.Find, Limit: limit}), query, spans)
	}
	return out, err
}

// parseTimeRange parses start and end, in Unix seconds.
func parseTimeRange(q *params.Values) *assemblyv1.SearchTracesRequest {
	start, end := q.Unix("start", time.Second, time.Time{}), q.Unix("end", time.Second, time.Time{})
	out := new(assemblyv1.SearchTracesRequest)
	if !start.IsZero() && !end.IsZero() && !start.Before(end) {
		q.Reject("end", "want a time after start")
	}
	if !start.IsZero() {
		out.StartTime = timestamppb.New(start)
	}
	if !end.IsZero() {
		out.EndTime = timestamppb.New(end)
	}
	return out
}

func parseDuration(q *params.Values, name string) *durationpb.Duration {
	if d := q.Duration(name); d > 0 {
		return durationpb.New(d)
	}
	return nil
}

// maxSets limits the spansets per trace, since by() can produce one per span.
const maxSets = 1000

// bySpans collects the results of a TraceQL search.
func (r *searchResponse) bySpans(ctx context.Context, hits iter.Seq2[*lookup.Hit, error], query *traceql.Query, maxSpans int) error {
	for hit, err := range hits {
		if tooMany, ok := errors.AsType[*lookup.TooManyError](err); ok && tooMany.Found > 0 {
			r.Metrics.Total++
			break
		}
		if err != nil {
			return err
		}
		lookup.NormalizeSpanIDs(hit.GetTraceResponse)
		one := rowOf(hit.GetSummary())
		for _, found := range hit.Sets[:min(maxSets, len(hit.Sets))] {
			set := spanSet{Matched: len(found.Spans), Attributes: marshalAttributes(found.Attributes)}
			for _, i := range found.Spans[:min(maxSpans, len(found.Spans))] {
				set.Spans = append(set.Spans, toSpan(&hit.All[i], query))
			}

			one.SpanSets = append(one.SpanSets, set)
		}

		if err := membudget.HoldResponse(ctx, one.responseBytes()); err != nil {
			return err
		}

		r.Traces, r.Metrics.Traces = append(r.Traces, one), hit.Read
	}
	return nil
}

// responseBytes estimates the memory of the spans of a row while the response is encoded.
func (r *row) responseBytes() int64 {
	// The copies are the row and a JSON buffer that grows by doubling.
	const copies, spanBytes = 4, 128

	var bytes int
	for _, set := range r.SpanSets {
		for _, attribute := range set.Attributes {
			bytes += len(attribute)
		}

		for _, s := range set.Spans {
			bytes += spanBytes + len(s.Name)
			for _, attribute := range s.Attributes {
				bytes += len(attribute)
			}
		}
	}
	return copies * int64(bytes)
}

func toSpan(s *lookup.Span, query *traceql.Query) span {
	return span{
		SpanID: hex.EncodeToString(s.GetSpanId()), Name: s.GetName(),
		StartNS:    strconv.FormatUint(s.GetStartTimeUnixNano(), 10),
		DurationNS: strconv.FormatInt(int64(s.Note.GetDuration().AsDuration()), 10),
		Attributes: marshalAttributes(query.Attributes(s)),
	}
}

func marshalAttributes(all []*commonv1.KeyValue) (out []json.RawMessage) {
	for _, a := range all {
		if valueOf(a.GetValue()) == (tagValue{}) { // Grafana cannot display array values
			tag := jaeger.TagOf(a)
			a.Value = textValue(tag.Text())
		}

		text, _ := protojson.Marshal(a) // cannot fail for a decoded message
		out = append(out, text)
	}
	return out
}

func rowOf(t *assemblyv1.TraceSummary) row {
	return row{
		TraceID: t.GetTraceId(), RootService: t.GetRootService(), RootName: t.GetRootOperation(),
		StartNS: strconv.FormatInt(t.GetStartTime().AsTime().UnixNano(), 10), DurationMS: t.GetDuration().AsDuration().Milliseconds(),
	}
}

// byTags collects the results of a tag search.
func (r *searchResponse) byTags(ctx context.Context, client lookup.Assembly, search *assemblyv1.SearchTracesRequest, limit int) error {
	for t, err := range lookup.Summaries(ctx, client, search, limit) {
		if err != nil {
			return err
		}
		r.Metrics.Traces++
		if r.Traces = append(r.Traces, rowOf(t)); len(r.Traces) == limit {
			break
		}
	}
	return nil
}

// parseTags adds the tags parameter to search. Each tag may match a different span.
func parseTags(q *params.Values, search *assemblyv1.SearchTracesRequest) {
	tags, err := logfmt(q.Get("tags"))
	if err != nil {
		q.Reject("tags", "%v", err)
	}

	for _, t := range tags {
		switch t.key {
		case "name":
			search.Operation = t.value
		case "root.name", "root.service.name":
			f := filter.Field{Intrinsic: filter.Intrinsic(v1TagNames[t.key])}
			search.Filter = append(search.Filter, filter.Comparison{Field: f, Op: filter.Equal, Value: filter.String(t.value)}.String())
		case "error", "status", "status.code":
			if t.value != "error" && t.value != "true" {
				q.Reject("tags", "%s=%s, want error", t.key, t.value)
			}

			search.Status = assemblyv1.StatusFilter_STATUS_FILTER_ERROR
		default:
			search.Attribute = append(search.Attribute, t.key+"="+t.value)
		}
	}
	if n := len(search.GetAttribute()); n > lookup.MaxAttributes {
		q.Reject("tags", "%d attributes, want at most %d", n, lookup.MaxAttributes)
	}
	slices.Sort(search.Attribute)
}

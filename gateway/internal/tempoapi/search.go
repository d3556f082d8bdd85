package tempoapi

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/params"
	"github.com/triflow/triflow/gateway/internal/traceql"
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

const (
	defaultLimit = 20
	// defaultSpans is how many of the spans that match are shown of each trace.
	defaultSpans = 3
)

// found is an answer to a search.
type found struct {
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

// metrics tell how much was looked at. If fewer jobs are completed than there are, older traces were not.
type metrics struct {
	Traces    int `json:"inspectedTraces,omitempty"`
	Completed int `json:"completedJobs"`
	Total     int `json:"totalJobs"`
}

func (a *API) search(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	narrow := within(&q)
	narrow.MinDuration, narrow.MaxDuration = length(&q, "minDuration"), length(&q, "maxDuration")
	limit, spans := q.Number("limit", defaultLimit), q.Number("spss", defaultSpans)
	text := q.Get("q")
	if text != "" && q.Get("tags") != "" {
		q.Refuse("tags", "want either it or q")
	}
	var fits func(*assemblyv1.TraceSummary) bool
	query, err := traceql.Parse(text)
	switch {
	case text == "":
		fits = tagged(&q, narrow)
	case err != nil:
		q.Refuse("q", "invalid TraceQL query: %v", err)
	}
	if err := q.Err(); err != nil {
		refuse(w, err)
		return
	}
	out := found{Traces: []row{}, Metrics: metrics{Completed: 1, Total: 1}}
	if text == "" {
		err = out.byTags(r.Context(), a.Assembly, narrow, fits, limit)
	} else {
		query.Narrow(narrow)
		err = out.bySpans(lookup.Search(r.Context(), a.Assembly, lookup.Query{Narrow: narrow, Trace: query.Trace(), Find: query.Find, Limit: limit}), query, spans)
	}
	if err != nil {
		refuse(w, err)
		return
	}
	answer(w, out)
}

// within gives the range of time that is asked for, in seconds.
func within(q *params.Values) *assemblyv1.SearchTracesRequest {
	start, end := q.Unix("start", time.Second, time.Time{}), q.Unix("end", time.Second, time.Time{})
	out := new(assemblyv1.SearchTracesRequest)
	if !start.IsZero() && !end.IsZero() && !start.Before(end) {
		q.Refuse("end", "want a time after start")
	}
	if !start.IsZero() {
		out.StartTime = timestamppb.New(start)
	}
	if !end.IsZero() {
		out.EndTime = timestamppb.New(end)
	}
	return out
}

func length(q *params.Values, name string) *durationpb.Duration {
	if d := q.Duration(name); d > 0 {
		return durationpb.New(d)
	}
	return nil
}

// mostSets is how many sets of one trace are answered: by(…) makes as many as there are spans.
const mostSets = 1000

// bySpans takes traces with the spans that match.
func (f *found) bySpans(hits iter.Seq2[*lookup.Hit, error], query *traceql.Query, most int) error {
	for hit, err := range hits {
		if tooMany, is := partly(err); is && tooMany.Found > 0 {
			f.Metrics.Total++
			break
		}
		if err != nil {
			return err
		}
		lookup.Untangle(hit.GetTraceResponse)
		one := rowOf(hit.GetSummary())
		for _, found := range hit.Sets[:min(mostSets, len(hit.Sets))] {
			set := spanSet{Matched: len(found.Spans), Attributes: texts(found.Attributes)}
			for _, i := range found.Spans[:min(most, len(found.Spans))] {
				set.Spans = append(set.Spans, shown(&hit.All[i], query))
			}
			one.SpanSets = append(one.SpanSets, set)
		}
		f.Traces, f.Metrics.Traces = append(f.Traces, one), hit.Read
	}
	return nil
}

func shown(s *lookup.Span, query *traceql.Query) span {
	return span{
		SpanID: hex.EncodeToString(s.GetSpanId()), Name: s.GetName(),
		StartNS:    strconv.FormatUint(s.GetStartTimeUnixNano(), 10),
		DurationNS: strconv.FormatInt(int64(s.Note.GetDuration().AsDuration()), 10),
		Attributes: texts(query.Shown(s)),
	}
}

// texts gives attributes in JSON.
func texts(all []*commonv1.KeyValue) (out []json.RawMessage) {
	for _, a := range all {
		if valueOf(a.GetValue()) == (tagValue{}) { // Grafana fails on a list
			tag := jaeger.TagOf(a)
			a.Value = textValue(tag.Text())
		}
		text, _ := protojson.Marshal(a) // it was decoded from bytes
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

// byTags takes traces that assembly finds.
func (f *found) byTags(ctx context.Context, from lookup.Assembly, search *assemblyv1.SearchTracesRequest, fits func(*assemblyv1.TraceSummary) bool, limit int) error {
	for t, err := range lookup.Rows(ctx, from, search, limit) {
		if err != nil {
			return err
		}
		if f.Metrics.Traces++; !fits(t) {
			continue
		}
		if f.Traces = append(f.Traces, rowOf(t)); len(f.Traces) == limit {
			break
		}
	}
	return nil
}

// tagged reads the parameter tags into a search, and gives a test for what assembly does not look for. A tag may be on any span
// of a trace, each on another one.
func tagged(q *params.Values, search *assemblyv1.SearchTracesRequest) func(*assemblyv1.TraceSummary) bool {
	var rootName, rootService string
	tags, err := logfmt(q.Get("tags"))
	if err != nil {
		q.Refuse("tags", "%v", err)
	}
	for _, t := range tags {
		switch t.key {
		case "name":
			search.Operation = t.value
		case "root.name":
			rootName = t.value
		case "root.service.name":
			rootService = t.value
		case "error", "status", "status.code":
			if t.value != "error" && t.value != "true" {
				q.Refuse("tags", "%s=%s, want error", t.key, t.value)
			}
			search.Status = assemblyv1.StatusFilter_STATUS_FILTER_ERROR
		default:
			search.Attribute = append(search.Attribute, t.key+"="+t.value)
		}
	}
	if n := len(search.GetAttribute()); n > lookup.MaxAttributes {
		q.Refuse("tags", "%d attributes, want at most %d", n, lookup.MaxAttributes)
	}
	slices.Sort(search.Attribute)
	return func(t *assemblyv1.TraceSummary) bool {
		return (rootName == "" || t.GetRootOperation() == rootName) && (rootService == "" || t.GetRootService() == rootService)
	}
}

package spanclass

import (
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// testSpan is a span of a trace in breadth-first order. Spans are numbered from 1, times are in
// milliseconds, and attrs is as in scan.
type testSpan struct {
	parent     byte
	name       string
	kind       uint8
	start, end uint64
	status     uint8
	attrs      string
}

const (
	internalKind, serverKind, clientKind = otlp.KindInternal, otlp.KindServer, otlp.KindClient
	unset, statusOK, statusError         = 0, otlp.StatusOK, otlp.StatusError
)

// fixedHistory gives the same answers for all spans.
type fixedHistory struct {
	receivesTelemetry      bool
	timeout                PollTimeout
	isAsynchronous, awaits bool
}

func (h fixedHistory) ReceivesTelemetry(int32) bool  { return h.receivesTelemetry }
func (h fixedHistory) PollTimeout(int32) PollTimeout { return h.timeout }
func (h fixedHistory) IsAsynchronous(int32) bool     { return h.isAsynchronous }
func (h fixedHistory) Awaits(_, _ int32) bool        { return h.awaits }

// markSpans classifies and marks a trace.
func markSpans(t *testing.T, spans []testSpan, history History) []Node {
	var (
		in      []tree.Span
		nodes   []Node
		topDown []int32
	)

	for i, s := range spans {
		class := Classify(scan(t, s.name, s.kind, s.status, s.attrs))
		nodes = append(nodes, NewNode(s.name, &class))
		topDown = append(topDown, int32(i))
		in = append(in, tree.Span{
			ID: id.Span{byte(i + 1)}, Parent: id.Span{s.parent}, Kind: tree.Kind(s.kind),
			Start: (1 + s.start) * 1e6, End: (1 + s.end) * 1e6, Error: s.status == statusError,
		})
	}

	Mark(new(tree.Builder).Build(in), topDown, nodes, history)
	return nodes
}

func TestLaterCallRepairsFailedCall(t *testing.T) {
	const get = "http.request.method=GET server.address="

	for name, c := range map[string]struct {
		requestStatus uint8
		laterPeer     string
		want          bool
	}{
		"retry":                            {requestStatus: unset, laterPeer: "cart", want: true},
		"retry in a failed request":        {requestStatus: statusError, laterPeer: "cart", want: true},
		"failover":                         {requestStatus: unset, laterPeer: "cart-2", want: true},
		"other call in the failed request": {requestStatus: statusError, laterPeer: "ads"},
	} {
		nodes := markSpans(t, []testSpan{
			{0, "GET /", serverKind, 0, 100, c.requestStatus, ""},
			{1, "GET", clientKind, 5, 20, statusError, get + "cart http.response.status_code=500"},
			{1, "GET", clientKind, 25, 90, unset, get + c.laterPeer + " http.response.status_code=200"},
		}, fixedHistory{})

		require.Equal(t, c.want, nodes[1].Repaired(), name)
	}
}

func TestFailedCallWithFallbackIsExcluded(t *testing.T) {
	const query = "db.system.name=mysql server.address=db db.query.text=SELECT~1"

	for name, c := range map[string]struct {
		later      testSpan
		wantFailed bool
	}{
		"fallback":       {later: testSpan{1, "prepared query", clientKind, 25, 90, unset, query}},
		"fallback fails": {later: testSpan{1, "prepared query", clientKind, 25, 90, statusError, query}},
		"retry":          {later: testSpan{1, "query", clientKind, 25, 90, statusError, query}, wantFailed: true},
		"concurrent":     {later: testSpan{1, "prepared query", clientKind, 10, 90, unset, query}, wantFailed: true},
		"rollback": {
			later: testSpan{1, "exec", clientKind, 25, 90, unset, "db.system.name=mysql server.address=db db.query.text=ROLLBACK"}, wantFailed: true,
		},
		"other database": {
			later: testSpan{1, "prepared query", clientKind, 25, 90, unset, "db.system.name=mysql server.address=replica db.query.text=SELECT~1"}, wantFailed: true,
		},
	} {
		nodes := markSpans(t, []testSpan{
			{0, "GET /", serverKind, 0, 100, statusError, ""},
			{1, "query", clientKind, 5, 20, statusError, query},
			c.later,
		}, fixedHistory{})

		require.Equal(t, c.wantFailed, nodes[1].Failed(), name)
	}
}

func TestErrorInResultFailsRequestUnlessHandled(t *testing.T) {
	const resolver, tool = "graphql.field.name=invoice ", "gen_ai.tool.name=search"
	const ownWording = resolver + "exception=GraphQLError message=No~price"
	const get = "http.request.method=GET server.address=api http.response.status_code="

	request := testSpan{0, "POST /", serverKind, 0, 100, unset, ""}
	for name, c := range map[string]struct {
		spans []testSpan
		cause int32 // a span number, or 0 if the request succeeds
	}{
		"deepest error": {[]testSpan{
			request, {1, "a", internalKind, 5, 90, statusError, tool}, {2, "b", internalKind, 9, 80, statusError, tool},
		}, 3},
		"job": {[]testSpan{{0, "agent", internalKind, 0, 100, unset, ""}, {1, "search", internalKind, 5, 90, statusError, tool}}, 2},
		"resolver before another": {[]testSpan{
			request, {1, "Query.invoice", internalKind, 5, 20, statusError, resolver}, {1, "Query.user", internalKind, 25, 90, unset, ""},
		}, 2},
		"resolver with a failed call": {[]testSpan{
			request, {1, "invoice", internalKind, 5, 90, statusError, resolver}, {2, "GET", clientKind, 9, 80, statusError, get + "500"},
		}, 2},
		"resolver succeeds for the next item": {[]testSpan{
			request, {1, "price", internalKind, 5, 20, statusError, resolver}, {1, "price", internalKind, 25, 90, unset, resolver},
		}, 2},
		"own wording after a failed call": {[]testSpan{
			request,
			{1, "price", internalKind, 5, 20, statusError, ownWording},
			{1, "price", internalKind, 25, 90, unset, resolver},
			{2, "GET", clientKind, 9, 19, statusError, get + "500"},
			{3, "GET", clientKind, 29, 80, unset, get + "200"},
		}, 2},
		"own wording of a helper after a failed call": {[]testSpan{
			request,
			{1, "price", internalKind, 5, 20, statusError, ownWording},
			{2, "fetch", internalKind, 6, 20, statusError, "exception=GraphQLError"},
			{3, "GET", clientKind, 9, 19, statusError, get + "500"},
		}, 2},
		"component in Suspense": {[]testSpan{
			request, {1, "render route (app) /", internalKind, 5, 20, statusError, ""}, {1, "start response", internalKind, 25, 30, unset, ""},
		}, 2},
		"tool before the answer": {[]testSpan{
			request, {1, "search", internalKind, 5, 20, statusError, tool}, {1, "chat", clientKind, 25, 90, unset, ""},
		}, 2},
		"all attempts fail": {[]testSpan{
			request, {1, "charge", internalKind, 5, 20, statusError, tool}, {1, "charge", internalKind, 25, 90, statusError, tool},
		}, 3},
		"concurrent success": {[]testSpan{
			request, {1, "load", internalKind, 5, 50, statusError, tool}, {1, "load", internalKind, 9, 90, unset, ""},
		}, 2},

		"only step": {[]testSpan{request, {1, "total", internalKind, 5, 90, statusError, ""}}, 0},
		"best-effort last step": {[]testSpan{
			request, {1, "load", internalKind, 5, 80, unset, ""}, {1, "cache.store", internalKind, 85, 90, statusError, ""},
		}, 0},
		"retry": {[]testSpan{
			request, {1, "search", internalKind, 5, 20, statusError, tool}, {1, "search", internalKind, 25, 90, unset, tool},
		}, 0},
		"retry in the next step": {[]testSpan{
			request,
			{1, "step 1", internalKind, 5, 20, unset, ""},
			{1, "step 2", internalKind, 25, 90, unset, ""},
			{2, "search", internalKind, 9, 19, statusError, tool},
			{3, "search", internalKind, 29, 80, unset, tool},
		}, 0},
		"retry of the parent": {[]testSpan{
			request,
			{1, "attempt", internalKind, 5, 20, statusError, ""},
			{1, "attempt", internalKind, 25, 90, unset, ""},
			{2, "search", internalKind, 9, 19, statusError, tool},
		}, 0},
		"fallback": {[]testSpan{
			request, {1, "cache", internalKind, 5, 20, statusError, ""}, {1, "SELECT", clientKind, 25, 90, unset, ""}, {2, "decode", internalKind, 9, 19, statusError, ""},
		}, 0},
		"optional call": {[]testSpan{
			request, {1, "ads", internalKind, 5, 90, statusError, ""}, {2, "GET", clientKind, 9, 80, statusError, get + "503"},
		}, 0},
		"resolver with a rejected call": {[]testSpan{
			request, {1, "avatar", internalKind, 5, 90, statusError, resolver}, {2, "GET", clientKind, 9, 80, statusError, get + "404"},
		}, 0},
		"own wording": {[]testSpan{request, {1, "price", internalKind, 5, 20, statusError, ownWording}}, 0},
		"own wording after a fallback": {[]testSpan{
			request,
			{1, "price", internalKind, 5, 90, statusError, ownWording},
			{2, "GET", clientKind, 9, 19, statusError, get + "500"},
			{2, "SELECT", clientKind, 29, 80, unset, ""},
		}, 0},
		"retry within a resolver": {[]testSpan{
			request,
			{1, "price", internalKind, 5, 90, unset, resolver},
			{2, "GET", clientKind, 9, 19, statusError, get + "500"},
			{2, "GET", clientKind, 29, 80, unset, get + "200"},
		}, 0},
		"invalid query": {[]testSpan{
			request, {1, "query", internalKind, 5, 90, statusError, resolver}, {2, "graphql.validate", internalKind, 9, 80, statusError, ""},
		}, 0},
		"cache miss":           {[]testSpan{request, {1, "get", internalKind, 5, 90, statusError, resolver + "message=redis:~nil"}}, 0},
		"not logged in":        {[]testSpan{request, {1, "me", internalKind, 5, 90, statusError, resolver + "error.type=UNAUTHENTICATED"}}, 0},
		"redirect":             {[]testSpan{request, {1, "render route", internalKind, 5, 90, statusError, "message=NEXT_REDIRECT"}}, 0},
		"cancellation":         {[]testSpan{request, {1, "load", internalKind, 5, 90, statusError, resolver + "message=context~canceled"}}, 0},
		"exception event":      {[]testSpan{request, {1, "flag", internalKind, 5, 90, unset, "exception"}}, 0},
		"after the response":   {[]testSpan{request, {1, "audit", internalKind, 90, 900, statusError, tool}}, 0},
		"request with OK":      {[]testSpan{{0, "POST /", serverKind, 0, 100, statusOK, ""}, {1, "a", internalKind, 5, 90, statusError, tool}}, 0},
		"rejected request":     {[]testSpan{{0, "GET", serverKind, 0, 100, unset, get + "400"}, {1, "a", internalKind, 5, 90, statusError, tool}}, 0},
		"another request":      {[]testSpan{request, {1, "job", otlp.KindConsumer, 5, 90, statusError, ""}}, 0},
		"enclosing span is OK": {[]testSpan{request, {1, "a", internalKind, 5, 90, statusOK, ""}, {2, "b", internalKind, 9, 80, statusError, tool}}, 0},
	} {
		root := markSpans(t, c.spans, fixedHistory{})[0]
		require.Equal(t, c.cause != 0, root.Failed(), name)
		require.Equal(t, c.cause-1, root.Cause, name)
	}
}

func TestJobThatEndsWithExceptionFails(t *testing.T) {
	event := func(ms uint64, name, exceptionType string) *tracev1.Span_Event {
		value := &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: exceptionType}}
		return &tracev1.Span_Event{Name: name, TimeUnixNano: ms * 1e6, Attributes: []*commonv1.KeyValue{{Key: "exception.type", Value: value}}}
	}

	type events = []*tracev1.Span_Event
	const consumer = tracev1.Span_SPAN_KIND_CONSUMER
	thrown := event(99, "exception", "TypeError")

	for name, c := range map[string]struct {
		span *tracev1.Span
		want Outcome
	}{
		"message handler":  {&tracev1.Span{Kind: consumer, Events: events{thrown}}, Error},
		"scheduled job":    {&tracev1.Span{Events: events{thrown}}, Error},
		"slow cleanup":     {&tracev1.Span{Kind: consumer, Events: events{event(9, "exception", "Error"), event(99, "job failed", "")}}, Error},
		"after a flag":     {&tracev1.Span{Kind: consumer, Events: events{event(9, "feature_flag.evaluation", ""), thrown}}, Error},
		"job continues":    {&tracev1.Span{Kind: consumer, Events: events{event(50, "exception", "TypeError")}}, OK},
		"job completes":    {&tracev1.Span{Kind: consumer, Events: events{thrown, event(99, "job completed", "")}}, OK},
		"flag evaluation":  {&tracev1.Span{Kind: consumer, Events: events{thrown, event(99, "feature_flag.evaluation", "")}}, OK},
		"missing flag":     {&tracev1.Span{Kind: consumer, Events: events{event(99, "exception", "FlagNotFoundError")}}, OK},
		"postponed":        {&tracev1.Span{Kind: consumer, Events: events{event(99, "exception", "DelayedError")}}, OK},
		"canceled":         {&tracev1.Span{Kind: consumer, Events: events{event(99, "exception", "CancelledError")}}, OK},
		"status OK":        {&tracev1.Span{Kind: consumer, Events: events{thrown}, Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_OK}}, OK},
		"part of a job":    {&tracev1.Span{ParentSpanId: []byte("12345678"), Events: events{thrown}}, OK},
		"incoming request": {&tracev1.Span{Kind: tracev1.Span_SPAN_KIND_SERVER, Events: events{thrown}}, OK},
	} {
		c.span.EndTimeUnixNano = 100e6
		b, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{c.span}}}}}})
		require.NoError(t, err)

		view := new(otlp.Traces)
		require.NoError(t, view.Scan(b, otlp.LevelFields))
		require.Equal(t, c.want, Classify(view, &view.Spans[0]).Outcome, name)
	}
}

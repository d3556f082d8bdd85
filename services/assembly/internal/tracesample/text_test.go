package tracesample

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

type noFacts struct{}

func (noFacts) ReceivesTelemetry(_, _ string) bool { return false }

func (noFacts) PollTimeout(_, _, _ string, _ tree.Kind, _ *spanclass.Peer) spanclass.PollTimeout {
	return spanclass.PollTimeout{}
}

func (noFacts) IsAsynchronous(_, _, _ string, _ tree.Kind, _ uint64) bool { return false }

func (noFacts) Awaits(_, _, _, _ string, _ uint64) bool { return false }

func evidenceOf(t *testing.T, spans ...*tracev1.Span) (*model.TraceView, []*evidencev1.Span) {
	tv, err := model.ParseView([]model.Spans{{Request: EncodeRequest(t, ServiceSpans("api", spans...))}})
	require.NoError(t, err)
	return tv, NewConverter(noFacts{}).Convert(TraceID(1), 1, tv).GetSpans()
}

func withEvent(s *tracev1.Span, name string, pairs ...string) *tracev1.Span {
	event := &tracev1.Span_Event{Name: name}
	for i := 0; i < len(pairs); i += 2 {
		event.Attributes = append(event.Attributes, StringAttr(pairs[i], pairs[i+1]))
	}

	s.Events = append(s.Events, event)
	return s
}

func failedSpan(n, parent uint64, kind tracev1.Span_SpanKind, message string) *tracev1.Span {
	return WithAttrs(WithError(NewSpan(1, n, parent, "op", kind, int(n), 10), message), StringAttr("http.status_code", "500"))
}

func TestErrorIsTheMostSpecificText(t *testing.T) {
	for _, c := range []struct {
		status, event string
		attributes    []string
		want          string
	}{
		{"", "exception", []string{"exception.type", "KeyError", "exception.message", "'amount'"}, "KeyError: 'amount'"},
		{"", "exception", []string{"exception.type", "14", "exception.message", "14 UNAVAILABLE"}, "14 UNAVAILABLE"},
		{"Internal Server Error", "exception", []string{"exception.message", "no card"}, "no card"},
		{"HTTP status code: 500", "exception", []string{"exception.type", "NullPointerException"}, "NullPointerException"},
		{"out of stock", "exception", []string{"exception.message", "retried"}, "out of stock"},
		{"", "exception", []string{"exception.message", "\x1b[31mno card\x1b[0m\n"}, "no card"},
		{"\x1b[1mout of stock\x1b[22m", "retry", nil, "out of stock"},
		{"", "error", []string{"message", "connection refused"}, "connection refused"},
		{"", "error", []string{"error.kind", "Timeout", "error.object", "no reply"}, "Timeout: no reply"},
		{"", "log", []string{"event", "error", "error.kind", "OSError"}, "OSError"},
		{"", "cache miss", []string{"message", "loading"}, "HTTP 500"},
		{"Internal error", "retry", nil, "Internal error"},
	} {
		_, spans := evidenceOf(t, withEvent(failedSpan(1, 0, KindServer, c.status), c.event, c.attributes...))
		require.Equal(t, c.want, spans[0].GetError())
	}
}

func TestFailedJobHasItsReason(t *testing.T) {
	job := NewSpan(1, 1, 0, "process tasks", KindConsumer, 0, 10)
	_, spans := evidenceOf(t, withEvent(job, "job failed", "bullmq.job.failed.reason", "no tax rate"))

	require.Equal(t, "no tax rate", spans[0].GetError())
}

func TestInternalSpanHasTheErrorOfItsRequest(t *testing.T) {
	raise := func(s *tracev1.Span) *tracev1.Span { return withEvent(s, "exception", "exception.message", "no card") }
	send, call := failedSpan(3, 1, KindInternal, ""), failedSpan(4, 1, KindClient, "")
	tv, _ := evidenceOf(t, raise(failedSpan(1, 0, KindServer, "")), send, call)
	require.Equal(t, "no card", tv.RecordedError(1), "from the parent")
	require.Empty(t, tv.RecordedError(2), "a call has its own outcome")
	tv, _ = evidenceOf(t, failedSpan(1, 0, KindServer, ""), send, raise(failedSpan(2, 1, KindInternal, "")))
	require.Equal(t, "no card", tv.RecordedError(1), "from a sibling")
	tv, _ = evidenceOf(t, raise(NewSpan(1, 1, 0, "op", KindServer, 0, 10)), send)
	require.Empty(t, tv.RecordedError(1), "the parent handled its exception")
	tv, _ = evidenceOf(t, send)
	require.Empty(t, tv.RecordedError(0), "the parent is missing")
}

func TestEntryHasItsNameInTheLedger(t *testing.T) {
	_, spans := evidenceOf(t,
		NewSpan(1, 1, 0, "GET", KindServer, 0, 10),
		NewSpan(1, 2, 1, "GET", KindClient, 1, 9),
		NewSpan(1, 3, 2, "GET /cart", KindServer, 2, 8))

	require.Equal(t, "GET /cart", spans[0].GetName())
	require.Equal(t, "GET", spans[1].GetName())
}

func TestQueryHasNoLiterals(t *testing.T) {
	for _, c := range []struct {
		system, text string
		others       []string
		want         string
	}{
		{system: "postgresql", text: "SELECT id FROM t WHERE name = 'ann'", want: "SELECT id FROM t WHERE name = ?"},
		{system: "mysql", text: "SELECT a FROM " + strings.Repeat("t", 999), want: "SELECT a FROM " + strings.Repeat("t", maxTextBytes-len("SELECT a FROM "))},
		{system: "redis", text: "SET session ann", others: []string{"db.query.summary", "summary"}, want: "summary"},
		{system: "mongodb", text: `{"find": "users", "filter": {"name": "ann"}}`, others: []string{"db.operation", "find", "db.collection.name", "users"}, want: "find users"},
		{system: "redis", text: "GET ann"},
	} {
		for _, key := range []string{"db.query.text", "db.statement"} {
			query := WithAttrs(NewSpan(1, 2, 1, "query", KindClient, 1, 9), StringAttr("db.system", c.system), StringAttr(key, c.text))
			for pair := range slices.Chunk(c.others, 2) {
				query = WithAttrs(query, StringAttr(pair[0], pair[1]))
			}

			_, spans := evidenceOf(t, NewSpan(1, 1, 0, "GET /", KindServer, 0, 10), query)
			require.Equal(t, c.want, spans[1].GetQuery())
		}
	}
}

func TestErrorHasNoLiteralsOfItsStatement(t *testing.T) {
	_, spans := evidenceOf(t, failedSpan(1, 0, KindServer, "select `id` from `users` where `name` = 'ann' - Connection lost"))

	require.Equal(t, "Connection lost", spans[0].GetError())
}

func TestErrorSaysWhyAProxyAnswered(t *testing.T) {
	_, spans := evidenceOf(t, WithAttrs(failedSpan(1, 0, KindServer, ""), StringAttr("response_flags", "UO")))

	require.Equal(t, "HTTP 500 from the proxy: upstream overflow (UO)", spans[0].GetError())
}

func TestFailedSpanHasItsApplicationFrame(t *testing.T) {
	const trace = "Error: no rate\n    at rate (/app/tax.js:88:3)"

	_, spans := evidenceOf(t, withEvent(failedSpan(1, 0, KindServer, ""), "exception", "exception.stacktrace", trace))

	require.Equal(t, "rate (/app/tax.js:88)", spans[0].GetFrame())
}

func TestCalledURLHasNoIdentifiers(t *testing.T) {
	for target, want := range map[string]string{
		"https://api.example/v1/charges?key=abc":       "https://api.example/v1/charges",
		"https://api.example/v1/charges/ch_3Nx/refund": "https://api.example/v1/charges/*",
		"https://hooks.example/services/T0A1/secret":   "https://hooks.example/services/*",
		"https://api.example/":                         "https://api.example",
	} {
		call := NewSpan(1, 1, 0, "POST", KindClient, 0, 10)
		call.Attributes = append(call.Attributes, StringAttr("http.request.method", "POST"), StringAttr("url.full", target))

		_, spans := evidenceOf(t, call)
		require.Equal(t, want, spans[0].GetUrl())
	}
}

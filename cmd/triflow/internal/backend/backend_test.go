package backend

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

var requested = Range{Start: time.Unix(1767225600, 0), End: time.Unix(1767225660, 0)}

// traceStore has evenly spaced traces of one span, whose IDs count from 1.
type traceStore struct {
	traces, silentLimit int
	lacksV3             bool
}

func (s traceStore) start(id int) time.Time {
	interval := (baseline + requested.duration()) / time.Duration(s.traces)
	return requested.End.Add(-time.Duration(id) * interval)
}

func (s traceStore) search(r *http.Request, unit time.Duration, format func(id int) string) string {
	start, _ := strconv.ParseInt(r.FormValue("start"), 10, 64)
	end, _ := strconv.ParseInt(r.FormValue("end"), 10, 64)

	var results []string
	for id := 1; id <= s.traces && len(results) < s.silentLimit; id++ {
		if at := s.start(id).UnixNano() / int64(unit); at >= start && at <= end {
			results = append(results, format(id))
		}
	}
	return strings.Join(results, ",")
}

// ServeHTTP imitates Jaeger, and Tempo as https://grafana.com/docs/tempo/latest/api_docs/ and
// grafana/tempo#5395 describe it.
func (s traceStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/api/v3/services":
		if s.lacksV3 {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, `{"services":["cart"]}`)
	case "/api/v3/traces":
		start, _ := time.Parse(time.RFC3339, r.FormValue("query.start_time_min"))
		end, _ := time.Parse(time.RFC3339, r.FormValue("query.start_time_max"))
		r.Form.Set("start", fmt.Sprint(start.UnixNano()))
		r.Form.Set("end", fmt.Sprint(end.UnixNano()))

		spans := s.search(r, time.Nanosecond, func(id int) string {
			return fmt.Sprintf(`{"traceId":"%032x","spanId":"0000000000000001","startTimeUnixNano":"%d"}`, id, s.start(id).UnixNano())
		})
		if s.lacksV3 || spans == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprintf(w, `{"result":{"resourceSpans":[{"scopeSpans":[{"spans":[%s]}]}]}}`, spans)
	case "/api/services":
		fmt.Fprint(w, `{"data":["cart"]}`)
	case "/api/traces":
		fmt.Fprintf(w, `{"data":[%s]}`, s.search(r, time.Microsecond, func(id int) string {
			return fmt.Sprintf(`{"traceID":"%[1]x","spans":[{"traceID":"%[1]x","spanID":"1","startTime":%d}]}`, id, s.start(id).UnixMicro())
		}))
	case "/api/search":
		if r.FormValue("limit") != "100" {
			http.Error(w, "limit 5000 exceeds max limit 100", http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, `{"traces":[%s],"metrics":{"totalBlocks":1}}`, s.search(r, time.Second, func(id int) string {
			return fmt.Sprintf(`{"traceID":"%x","rootServiceName":"cart","startTimeUnixNano":"%d"}`, id, s.start(id).UnixNano())
		}))
	default:
		text := strings.TrimPrefix(r.URL.Path, "/api/traces/")
		id, _ := strconv.ParseInt(text, 16, 32)
		span := &tracev1.Span{SpanId: []byte("12345678"), StartTimeUnixNano: uint64(s.start(int(id)).UnixNano())}
		span.TraceId, _ = hex.DecodeString(text)

		body, _ := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{span}}}}}})
		w.Write(body)
	}
}

func serve(t *testing.T, kind Kind, handler http.HandlerFunc) Endpoint {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return Endpoint{Kind: kind, URL: settings.URL(server.URL)}
}

type fetched struct {
	spans         int
	adjustedCount float64
	warnings      []string
}

func fetchFrom(t *testing.T, e Endpoint, limits limits) (got fetched, err error) {
	got.warnings, err = fetch(t.Context(), []Endpoint{e}, requested, limits, Output{
		Progress: func(_ string, done float64) { assert.InDelta(t, 0.5, done, 0.501) },
		Request: func(signal otlp.Signal, body []byte) error {
			var view otlp.Traces
			if signal == otlp.SignalTraces {
				assert.NoError(t, view.Scan(body, otlp.LevelAll))
			}

			for _, span := range view.Spans {
				got.spans++
				got.adjustedCount += threshold.ParseState(view.BytesOf(span.TraceState)).Threshold.AdjustedCount()
			}
			return nil
		},
	})
	return got, err
}

func TestFetchReadsEachTraceOnceDespiteASilentLimit(t *testing.T) {
	t.Parallel()

	for _, kind := range []Kind{Jaeger, Tempo} {
		e := serve(t, kind, traceStore{traces: 126, silentLimit: 20}.ServeHTTP)
		e.URL += "/search?service=cart"

		got, err := fetchFrom(t, e, defaultLimits())
		require.NoError(t, err)
		require.Equal(t, fetched{spans: 126, adjustedCount: 126}, got, kind)
	}
}

func TestFetchSamplesALargeRange(t *testing.T) {
	t.Parallel()

	for _, kind := range []Kind{Jaeger, Tempo} {
		got, err := fetchFrom(t, serve(t, kind, traceStore{traces: 2520, silentLimit: 100}.ServeHTTP), limits{spans: 200, tempoTraces: 200})
		require.NoError(t, err)
		require.InEpsilon(t, 200, got.spans, 0.2, kind)
		require.InEpsilon(t, 2520, got.adjustedCount, 0.2, kind)
		require.Contains(t, got.warnings[0], "uniform sample of 7.9% of the traces")
	}
}

func TestOldJaegerWithAnEmptyPrometheusGivesAWarning(t *testing.T) {
	endpoints := []Endpoint{
		serve(t, Jaeger, traceStore{traces: 30, silentLimit: 100, lacksV3: true}.ServeHTTP),
		serve(t, Prometheus, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"data":[]}`) }),
	}
	discard := Output{Progress: func(string, float64) {}, Request: func(otlp.Signal, []byte) error { return nil }}

	warnings, err := Fetch(t.Context(), endpoints, requested, discard)
	require.NoError(t, err)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "Prometheus: no data from")
}

func TestSearchReportsALimitThatItCannotAvoid(t *testing.T) {
	s := search[int]{resolution: time.Second, query: func(context.Context, Range) ([]int, error) { return make([]int, 20), nil }}
	require.NoError(t, s.walk(t.Context(), requested, func(Range, []int) error { return nil }))
	require.True(t, s.isTruncated)
}

func TestFetchRetriesOverload(t *testing.T) {
	var requests atomic.Int32

	got, err := fetchFrom(t, serve(t, Jaeger, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", "0")

		switch requests.Add(1) {
		case 1:
			w.WriteHeader(http.StatusTooManyRequests)
		case 2:
			w.WriteHeader(http.StatusBadGateway)
		default:
			traceStore{traces: 30, silentLimit: 100}.ServeHTTP(w, r)
		}
	}), defaultLimits())
	require.NoError(t, err)
	require.Equal(t, 30, got.spans)
}

func TestPrometheusSkipsLargeMetricsAndSplitsRejectedQueries(t *testing.T) {
	got, err := fetchFrom(t, serve(t, Prometheus, func(w http.ResponseWriter, r *http.Request) {
		assert.NotRegexp(t, "large|scrape_", r.FormValue("query"))

		switch {
		case strings.HasSuffix(r.URL.Path, "/values"):
			fmt.Fprint(w, `{"data":["large","small","scrape_duration_seconds"]}`)
		case strings.Contains(r.FormValue("match[]"), "large"):
			fmt.Fprint(w, `{"data":[{},{},{}]}`)
		case r.FormValue("match[]") != "":
			fmt.Fprint(w, `{"data":[{}]}`)
		case strings.HasSuffix(r.FormValue("query"), "[901s]"):
			w.WriteHeader(http.StatusUnprocessableEntity)
		default:
			fmt.Fprint(w, `{"data":{"resultType":"matrix","result":[{"metric":{"__name__":"small"},"values":[[1767225000,"1"],[1767225610,"1"]]}]}}`)
		}
	}), limits{prometheusSamples: 100})
	require.NoError(t, err)
	require.Equal(t, []string{"Prometheus: skipped 1 of 2 metrics, such as large, to stay within 2 series; a shorter range includes more"}, got.warnings)
}

func TestErrorsNameTheProblemWithoutThePassword(t *testing.T) {
	check := func(e Endpoint, want string) {
		e.URL = settings.URL(strings.Replace(string(e.URL), "//", "//user:hunter2@", 1))

		_, err := fetchFrom(t, e, defaultLimits())
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, string(e.Kind)+" at ")
		require.NotContains(t, err.Error(), "hunter2")
	}
	respond := func(code int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, code) }
	}

	for _, kind := range []Kind{Jaeger, Tempo, Prometheus, ClickHouse} {
		check(Endpoint{Kind: kind, URL: "http://127.0.0.1:1"}, "unreachable: connect: connection refused")
		check(serve(t, kind, respond(http.StatusForbidden, "hunter2 is wrong")), "the credentials were refused")
	}
	check(Endpoint{Kind: ClickHouse, URL: "clickhouse://127.0.0.1:1"}, "unreachable")

	for _, kind := range []Kind{Jaeger, Tempo, Prometheus} {
		check(serve(t, kind, respond(http.StatusOK, `{"data":[]}`)), "no data from 2026-01-01T00:00:00Z to 2026-01-01T00:01:00Z")
		check(serve(t, kind, respond(http.StatusOK, "<html>")), "HTTP query API")
		check(serve(t, kind, http.RedirectHandler("https://login.example", http.StatusFound).ServeHTTP), "redirected to https://login.example")
	}
}

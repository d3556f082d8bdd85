package jaegerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/wrapperspb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"

	"github.com/triflow/triflow/gateway/internal/params"
	"github.com/triflow/triflow/gateway/internal/route"
)

// Defaults for the Monitor tab's parameters.
const (
	monitorLookback   = time.Hour
	monitorStep       = 5 * time.Second
	monitorRateWindow = 10 * time.Minute
)

// Series is the subset of the SeriesService client used by this package.
type Series interface {
	QueryPrometheus(context.Context, *anomalyv1.QueryPrometheusRequest, ...grpc.CallOption) (*anomalyv1.QueryPrometheusResponse, error)
}

// monitorMetric is a metric shown on Jaeger UI's Monitor tab.
type monitorMetric struct{ name, help, query string }

// The queries' format arguments are: grouping labels, matchers, rate window and quantile.
const callRate = `sum by (%[1]s) (rate(traces_span_metrics_calls_total{%[2]s}[%[3]s]))`

var monitorMetrics = map[string]monitorMetric{
	"calls": {"call_rate", "calls per second", callRate},
	// The error series does not exist until the first error, so default it to zero.
	"errors": {
		"error_rate", "fraction of calls that failed, 0 to 1",
		`(sum by (%[1]s) (rate(traces_span_metrics_calls_total{%[2]s,status_code="STATUS_CODE_ERROR"}[%[3]s])) or 0 * ` + callRate + `) / ` + callRate,
	},
	"latencies": {
		"latencies", "latency quantile in ms",
		`1000 * histogram_quantile(%[4]v, sum by (%[1]s) (rate(traces_span_metrics_duration_seconds{%[2]s}[%[3]s])))`,
	},
}

// mountMonitor serves the Monitor tab from span metrics, which are computed before sampling.
func (a *API) mountMonitor(mux *route.Mux, prefix string) {
	for path, f := range monitorMetrics {
		mux.HandleFunc("GET "+prefix+"/api/metrics/"+path, func(w http.ResponseWriter, r *http.Request) { a.serveMetric(w, r, f) })
	}
	// The minimum step in milliseconds, requested by older UI versions.
	mux.HandleFunc("GET "+prefix+"/api/metrics/minstep", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(envelope{Data: 1})
	})
}

func (a *API) serveMetric(w http.ResponseWriter, r *http.Request, f monitorMetric) {
	q := params.Values{Values: r.URL.Query()}
	name := "service_" + f.name
	by := "service_name"
	if q.Bool("groupByOperation") {
		name = "service_operation_" + f.name
		by = "service_name,span_name"
	}

	ratePer := q.Units("ratePer", time.Millisecond, monitorRateWindow)
	if ratePer == 0 {
		q.Reject("ratePer", "0, want at least 1 ms")
	}

	quantile, err := strconv.ParseFloat(q.Get("quantile"), 64)
	isValidQuantile := err == nil && quantile >= 0 && quantile <= 1
	if f.name == "latencies" && !isValidQuantile {
		q.Reject("quantile", "%q, want a number from 0 to 1", q.Get("quantile"))
	}

	end := q.Unix("endTs", time.Millisecond, a.Now())
	start := end.Add(-q.Units("lookback", time.Millisecond, monitorLookback))
	parameters := url.Values{
		"query": {fmt.Sprintf(f.query, by, labelMatchers(&q), fmt.Sprintf("%dms", ratePer.Milliseconds()), quantile)},
		"start": {start.UTC().Format(time.RFC3339Nano)},
		"end":   {end.UTC().Format(time.RFC3339Nano)},
		"step":  {fmt.Sprintf("%dms", q.Units("step", time.Millisecond, monitorStep).Milliseconds())},
	}
	if err := q.Err(); err != nil {
		writeError(w, err)
		return
	}
	var data struct{ Result model.Matrix }
	out, err := a.Series.QueryPrometheus(r.Context(), &anomalyv1.QueryPrometheusRequest{Endpoint: "query_range", Parameters: parameters.Encode()})
	if err == nil {
		err = json.Unmarshal(out.GetData(), &data)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(familyOf(name, f.help, data.Result))
}

// labelMatchers returns PromQL matchers for the requested services and span kinds.
func labelMatchers(q *params.Values) string {
	services, kinds := q.Values["service"], q.Values["spanKind"]
	if strings.Join(services, "") == "" {
		q.Reject("service", "required")
	}

	for i, s := range services {
		services[i] = regexp.QuoteMeta(s)
	}
	if len(kinds) == 0 {
		kinds = []string{"server"}
	}

	for i, kind := range kinds {
		switch kind {
		case "unspecified", "internal", "server", "client", "producer", "consumer":
			kinds[i] = "SPAN_KIND_" + strings.ToUpper(kind)
		default:
			q.Reject("spanKind", "%q, want unspecified, internal, server, client, producer or consumer", kind)
		}
	}
	// The job excludes series of the same name from a spanmetrics connector, which count the same spans.
	return fmt.Sprintf(`job="triflow",service_name=~%q,span_kind=~%q`, strings.Join(services, "|"), strings.Join(kinds, "|"))
}

// family is the JSON form of Jaeger's MetricFamily.
type family struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	Help    string   `json:"help"`
	Metrics []metric `json:"metrics"`
}

type metric struct {
	Labels []label `json:"labels"`
	Points []point `json:"metricPoints"`
}

type label struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

type point struct {
	Value gauge     `json:"gaugeValue"`
	Time  time.Time `json:"timestamp"`
}

type gauge struct {
	Value json.RawMessage `json:"doubleValue"` // NaN is a string, which the UI shows as a gap
}

// familyOf converts series for Jaeger UI, which expects the service as the first label.
func familyOf(name, help string, all model.Matrix) family {
	out := family{Name: name, Type: "GAUGE", Help: help, Metrics: []metric{}}
	for _, s := range all {
		m := metric{Labels: []label{{"service_name", string(s.Metric["service_name"])}}}
		if operation, has := s.Metric["span_name"]; has {
			m.Labels = append(m.Labels, label{"operation", string(operation)})
		}

		for _, p := range s.Values {
			value, _ := protojson.Marshal(wrapperspb.Double(float64(p.Value)))
			m.Points = append(m.Points, point{gauge{value}, p.Timestamp.Time().UTC()})
		}

		out.Metrics = append(out.Metrics, m)
	}
	return out
}

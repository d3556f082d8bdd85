package testbed

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/testing/testenv"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// binaryPath is set by TestMain.
var binaryPath string

func TestMain(m *testing.M) { os.Exit(program.RunTests(m, "../../..", &binaryPath)) }

// wholeRun selects a time range that includes the entire test.
const wholeRun = "?window=900s"

func TestIntegrationTestbed(t *testing.T) {
	t.Setenv("OTEL_METRIC_EXPORT_INTERVAL", "10000") // the default is longer than the test
	t.Setenv("OTEL_METRIC_EXPORT_TIMEOUT", "10000")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()

	triflow, err := StartTriflow(ctx, binaryPath)
	require.NoError(t, err)
	defer func() { assert.NoError(t, triflow.Stop()) }()

	tb, err := Start(ctx, Config{SourceDir: ".", Endpoint: triflow.Endpoint})
	if errors.Is(err, ErrMissing) {
		testenv.Missing(t, "%v", err)
	}
	require.NoError(t, err)
	defer func() { assert.NoError(t, tb.Close()) }()

	r := loadRun{tb: tb, api: triflow.URL + "/api/v1", want: tb.Load(ctx, 600, 25*time.Millisecond)}
	require.Zero(t, r.want.Unexpected)
	var graph *assemblyv1.GetGraphResponse
	var reports []*assemblyv1.TraceSummary
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		graph = r.checkGraph(c)
		r.checkInstances(c)
		reports = r.completeTraces(c, "/report")
	}, 2*time.Minute, time.Second)

	for _, s := range graph.GetServices() {
		t.Logf("%s: %d requests, %d errors; sent %+v", s.GetName(), s.GetRed().GetRequests(), s.GetRed().GetErrors(), r.want.Servers[r.nodeName(s.GetName())])
	}

	t.Run("slow query is on the critical path", func(t *testing.T) {
		found := 0
		for _, trace := range reports {
			path := new(assemblyv1.GetCriticalPathResponse)
			r.get(t, "/traces/"+trace.GetTraceId()+"/critical-path", path)
			if slices.ContainsFunc(path.GetShares(), isSlowQuery) {
				found++
			}
		}
		t.Logf("found in %d of %d traces", found, len(reports))
		require.GreaterOrEqual(t, 100*found, 99*len(reports))
	})
	t.Run("no clock skew", func(t *testing.T) {
		for _, trace := range reports {
			for _, c := range trace.GetClocks() {
				require.True(t, c.GetLower().AsDuration() <= 0 && c.GetUpper().AsDuration() >= 0, "%v", c)
			}
		}
	})
	t.Run("error text", func(t *testing.T) {
		page := new(assemblyv1.SearchTracesResponse)
		r.get(t, "/traces?service=payments&status=STATUS_FILTER_ERROR", page)
		require.NotEmpty(t, page.GetTraces())
		oldest := page.GetTraces()[len(page.GetTraces())-1]
		require.Regexp(t, "^payments: .*violates check constraint", oldest.GetError())
	})
	t.Run("runtime metrics per instance", func(t *testing.T) {
		var result struct{ Data struct{ Result []any } }
		body := fetch(t, triflow.URL+"/prometheus/api/v1/query?query="+url.QueryEscape(`{__name__=~"nodejs.eventloop.utilization.*"}`))
		require.NoError(t, json.Unmarshal(body, &result))
		require.Len(t, result.Data.Result, 3*replicasPerService)
	})
}

// isSlowQuery matches the query of the report, which sleeps for 50 ms.
func isSlowQuery(s *assemblyv1.PathShare) bool {
	return s.GetService() == Orders && strings.HasPrefix(s.GetOperation(), "pg.query") && s.GetDuration().AsDuration() >= 49*time.Millisecond
}

// loadRun compares Triflow's API with the counts of a finished load.
type loadRun struct {
	tb   *Testbed
	api  string
	want Counts
}

func (r *loadRun) checkGraph(t require.TestingT) *assemblyv1.GetGraphResponse {
	graph := new(assemblyv1.GetGraphResponse)
	r.get(t, "/graph"+wholeRun, graph)
	var nodes []string
	for _, s := range graph.GetServices() {
		name := r.nodeName(s.GetName())
		nodes = append(nodes, name)
		checkCount(t, r.want.Servers[name], s.GetRed(), name)
	}

	edges := []Edge{{"", Storefront}} // the load generator is not instrumented
	for _, e := range graph.GetEdges() {
		edge := Edge{e.GetClient(), r.nodeName(e.GetServer())}
		edges = append(edges, edge)
		checkCount(t, r.want.Edges[edge], e.GetRed(), edge)
		if edge == (Edge{Catalog, PostgreSQL}) {
			assert.InEpsilon(t, r.want.Edges[edge].Total, e.GetConnectionWait().GetCount(), 0.01, "pool waits")
		}
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(r.want.Servers)), nodes)
	assert.ElementsMatch(t, slices.Collect(maps.Keys(r.want.Edges)), edges)
	return graph
}

func (r *loadRun) checkInstances(t require.TestingT) {
	for name, balancer := range r.tb.Services {
		service := new(assemblyv1.GetServiceResponse)
		r.get(t, "/services/"+name+wholeRun, service)

		want, got := make(map[string]int64), make(map[string]int64)
		for _, replica := range balancer.Replicas() {
			want[replica.Instance] = replica.Requests.Load()
		}

		for _, instance := range service.GetInstances() {
			got[instance.GetId()] = int64(instance.GetRed().GetRequests())
		}
		assert.Equal(t, want, got, "requests per instance")
	}
}

// completeTraces requires a complete trace for each GET request to a path of the storefront.
func (r *loadRun) completeTraces(t require.TestingT, path string) []*assemblyv1.TraceSummary {
	page := new(assemblyv1.SearchTracesResponse)
	r.get(t, "/traces?page_size=200&service=storefront&operation="+url.QueryEscape("GET "+path), page)
	require.Equal(t, r.want.Paths[path], len(page.GetTraces()), "traces")

	for _, trace := range page.GetTraces() {
		require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, trace.GetState())
	}
	return page.GetTraces()
}

// nodeName maps the name of a node in the graph to its key in Counts.
func (r *loadRun) nodeName(name string) string {
	if system, address, _ := strings.Cut(name, "@"); r.tb.Stores[system].Address == address {
		return system
	}
	return name
}

func (r *loadRun) get(t require.TestingT, path string, response proto.Message) {
	require.NoError(t, protojson.Unmarshal(fetch(t, r.api+path), response))
}

// checkCount allows a difference of 1%.
func checkCount(t assert.TestingT, want Count, got *assemblyv1.Red, subject any) {
	assert.InDelta(t, want.Total, got.GetRequests(), float64(want.Total)/100, "requests of %v", subject)
	assert.InDelta(t, want.Errors, got.GetErrors(), float64(want.Errors)/100, "errors of %v", subject)
}

func fetch(t require.TestingT, url string) []byte {
	resp, err := (&http.Client{Timeout: requestTimeout}).Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s: %s", url, body)
	return body
}

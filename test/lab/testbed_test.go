//go:build linux

package main

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/lab/internal/harm"
)

// binaryPath is set by TestMain.
var binaryPath string

func TestMain(m *testing.M) { os.Exit(program.RunTests(m, root, &binaryPath)) }

// wholeRun selects a time range that includes the entire test.
const wholeRun = "?window=900s"

func TestIntegrationTestbed(t *testing.T) {
	gateway, endpoint := startTriflow(t)
	r := loadRun{api: gateway + "/api/v1", want: loadTestbed(t, endpoint)}

	var graph *assemblyv1.GetGraphResponse
	var reports []*assemblyv1.TraceSummary
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		graph = r.checkGraph(c)
		r.checkInstances(c)
		reports = r.completeTraces(c, "/report")
	}, 2*time.Minute, time.Second)

	for _, s := range graph.GetServices() {
		t.Logf("%s: %d requests, %d errors; sent %+v", s.GetName(), s.GetRed().GetRequests(), s.GetRed().GetErrors(), r.want.servers[s.GetName()])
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
		body := fetch(t, gateway+"/prometheus/api/v1/query?query="+url.QueryEscape(`{__name__=~"nodejs.eventloop.utilization.*"}`))
		require.NoError(t, json.Unmarshal(body, &result))
		require.Len(t, result.Data.Result, 6, "Node.js replicas")
	})
}

// startTriflow returns the URL of the gateway and the address of the OTLP/gRPC receiver.
func startTriflow(t *testing.T) (gateway, endpoint string) {
	const anyPort = "127.0.0.1:0"

	p, err := program.Start(binaryPath, nil, "all",
		"--ingestion-grpc", anyPort, "--ingestion-http", anyPort, "--gateway-listen", anyPort, "--admin", anyPort)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Stop()) })

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	home, err := p.Match(ctx, regexp.MustCompile(`Home page +(http://[\d.:]+)\S*\s`))
	require.NoError(t, err)
	receiver, err := p.Match(ctx, regexp.MustCompile(`([\d.]+:\d+) over gRPC`))
	require.NoError(t, err)
	return home[0], receiver[0]
}

// loadTestbed sends a finite load, and leaves the testbed running so that it exports all telemetry.
func loadTestbed(t *testing.T, endpoint string) counts {
	r := newTestRun(t, options{app: "testbed"})
	r.app.Env["OTEL_METRIC_EXPORT_INTERVAL"] = "10000" // the default is longer than the test
	r.app.Env["OTEL_METRIC_EXPORT_TIMEOUT"] = "10000"
	r.app.Env["STORE_TIMEOUT_MS"] = "15000"
	box := openSandbox(t, r)

	conn, err := connect(t.Context(), endpoint)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })

	telemetry := &receiver{triflow: conn, log: r.log}
	telemetry.isEnabled.Store(true)
	require.NoError(t, telemetry.listen(box.Path("run")))
	t.Cleanup(telemetry.stop)

	// A tenth of the iterations send a request.
	require.NoError(t, box.Start(t.Context()))
	require.NoError(t, box.Run(t.Context(), `RATE=1 bash -c "$(cat /srv/run/load.command) --vus 2 --iterations 5000"`))

	results, err := harm.Read(box.Path("log/" + loadFile))
	require.NoError(t, err)

	want := countCalls(t, results)
	want.replicas = countReplicas(t, box)
	return want
}

// isSlowQuery matches the query of the report, which sleeps for 50 ms.
func isSlowQuery(s *assemblyv1.PathShare) bool {
	return s.GetService() == orders && strings.HasPrefix(s.GetOperation(), "pg.query") && s.GetDuration().AsDuration() >= 49*time.Millisecond
}

// loadRun compares Triflow's API with the counts of a finished load.
type loadRun struct {
	api  string
	want counts
}

func (r *loadRun) checkGraph(t require.TestingT) *assemblyv1.GetGraphResponse {
	graph := new(assemblyv1.GetGraphResponse)
	r.get(t, "/graph"+wholeRun, graph)
	var nodes []string
	for _, s := range graph.GetServices() {
		name := s.GetName()
		nodes = append(nodes, name)
		checkCount(t, r.want.servers[name], s.GetRed(), name)
	}

	edges := []edge{{"", storefront}} // the load generator is not instrumented
	for _, e := range graph.GetEdges() {
		key := edge{e.GetClient(), e.GetServer()}
		edges = append(edges, key)
		checkCount(t, r.want.edges[key], e.GetRed(), key)
		if key == (edge{catalog, database}) {
			assert.InEpsilon(t, r.want.edges[key].total, e.GetConnectionWait().GetCount(), 0.01, "pool waits")
		}
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(r.want.servers)), nodes)
	assert.ElementsMatch(t, slices.Collect(maps.Keys(r.want.edges)), edges)
	return graph
}

func (r *loadRun) checkInstances(t require.TestingT) {
	for name, want := range r.want.replicas {
		service := new(assemblyv1.GetServiceResponse)
		r.get(t, "/services/"+name+wholeRun, service)

		got := make(map[string]int64)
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
	require.Equal(t, r.want.operations[strings.TrimPrefix(path, "/")], len(page.GetTraces()), "traces")

	for _, trace := range page.GetTraces() {
		require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, trace.GetState())
	}
	return page.GetTraces()
}

func (r *loadRun) get(t require.TestingT, path string, response proto.Message) {
	require.NoError(t, protojson.Unmarshal(fetch(t, r.api+path), response))
}

// checkCount allows a difference of 1%.
func checkCount(t assert.TestingT, want count, got *assemblyv1.Red, subject any) {
	assert.InDelta(t, want.total, got.GetRequests(), float64(want.total)/100, "requests of %v", subject)
	assert.InDelta(t, want.errors, got.GetErrors(), float64(want.errors)/100, "errors of %v", subject)
}

func fetch(t require.TestingT, url string) []byte {
	resp, err := (&http.Client{Timeout: time.Minute}).Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s: %s", url, body)
	return body
}

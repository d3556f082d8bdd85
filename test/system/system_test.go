package system

import (
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// system is a running Triflow deployment of one or more processes.
type system struct {
	t        *testing.T
	gateway  *process // serves the REST API
	rest     string   // http://host:port of the gateway
	otlp     string   // host:port of OTLP over gRPC
	otlpHTTP string   // http://host:port of OTLP over HTTP
}

// startAll starts `triflow all` on free ports.
func startAll(t *testing.T, data string, args ...string) *system {
	t.Helper()
	p := start(t, append([]string{
		"all", "--data", data, "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0",
	}, args...)...)
	return &system{
		t: t, gateway: p,
		rest:     p.match(`Home page +(http://\S+)`)[0],
		otlp:     p.match(`OTLP +(\S+) over gRPC`)[0],
		otlpHTTP: p.match(`(http://\S+) over HTTP`)[0],
	}
}

// shop is a running demo shop.
type shop struct {
	t       *testing.T
	control string
	// firstFault is the time of the first call of injectFault.
	firstFault time.Time
}

func startShop(t *testing.T, s *system) *shop {
	t.Helper()
	p := start(t, "shop", "--endpoint", s.otlp, "--control-address", "127.0.0.1:0")
	return &shop{t: t, control: p.match(`url.full=(\S+)`)[0]}
}

// startDemo starts `triflow all --demo`.
func startDemo(t *testing.T, args ...string) (*system, *shop) {
	t.Helper()
	s := startAll(t, tempPath(t, "data"), append([]string{"--demo", "--demo-control", "127.0.0.1:0"}, args...)...)
	return s, &shop{t: t, control: s.gateway.match(`Shop +(http://\S+)`)[0]}
}

// shopService is the state of a service of the shop. Generation counts its changes.
type shopService struct {
	Version              string
	Replicas, Generation int
}

func (s *shop) service(name string) shopService {
	s.t.Helper()
	var all map[string]shopService
	require.Equal(s.t, http.StatusOK, doJSON(s.t, http.MethodGet, s.control+"/services", "", &all))
	return all[name]
}

// injectFault enables a fault and returns the affected service.
func (s *shop) injectFault(fault string) string {
	s.t.Helper()
	if s.firstFault.IsZero() {
		s.firstFault = time.Now()
	}
	var view struct{ Target string }
	doJSON(s.t, http.MethodPut, s.control+"/faults/"+fault, "", &view)
	return view.Target
}

// get returns the status code of a GET request and, if it is 200, decodes the JSON body into out.
func (s *system) get(path string, out any) int {
	s.t.Helper()
	return doJSON(s.t, http.MethodGet, s.rest+path, "", out)
}

func doJSON(t *testing.T, method, url, body string, out any) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	if resp.StatusCode == http.StatusOK && out != nil {
		require.NoError(t, json.Unmarshal(text, out), "%s %s: %s", method, url, text)
	}
	return resp.StatusCode
}

// getText returns the status code and raw body of a GET request.
func (s *system) getText(path string) (code int, body string) {
	s.t.Helper()
	resp, err := http.Get(s.rest + path)
	require.NoError(s.t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp.StatusCode, string(text)
}

// incident holds the fields of an incident that the tests use.
type incident struct {
	ID, Title, State string
	StartTime        time.Time
	Causes           []struct {
		Service, Kind, Explanation string
		Confidence                 float64
		Evidence                   []struct {
			Statement string
			Chart     *struct{ Title string }
			Trace     *struct{ TraceID string }
		}
	}
}

func (s *system) incidents() []incident {
	s.t.Helper()
	var list struct{ Incidents []incident }
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/incidents", &list))
	return list.Incidents
}

// awaitPlan waits until a plan of the playbook has the given state, such as "PLANNED".
func (s *system) awaitPlan(playbook, state string) {
	s.t.Helper()
	type plan struct{ Playbook, State string }
	s.gateway.await(3*time.Minute, playbook+" in state "+state, func() bool {
		var list struct{ Remediations []plan }
		require.Equal(s.t, http.StatusOK, s.get("/api/v1/remediations", &list))
		return slices.Contains(list.Remediations, plan{playbook, "REMEDIATION_STATE_" + state})
	})
}

// ledger is assembly's span ledger.
type ledger struct {
	Received, Kept, Duplicates, Pending uint64 `json:",string"`
	Dropped                             []struct {
		Reason string
		Spans  uint64 `json:",string"`
	}
}

func (s *system) ledger() ledger {
	s.t.Helper()
	var l ledger
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/ledger", &l))
	return l
}

// sum must equal Received.
func (l ledger) sum() uint64 {
	sum := l.Kept + l.Duplicates + l.Pending
	for _, d := range l.Dropped {
		sum += d.Spans
	}
	return sum
}

// accepted returns the number of spans that ingestion has accepted.
func (s *system) accepted() uint64 {
	s.t.Helper()
	var l struct {
		Signals []struct {
			Signal   string
			Accepted uint64 `json:",string"`
		}
	}
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/ingestion/ledger", &l))

	for _, signal := range l.Signals {
		if signal.Signal == "SIGNAL_TRACES" {
			return signal.Accepted
		}
	}
	return 0
}

func tempPath(t *testing.T, name string) string { return filepath.Join(t.TempDir(), name) }

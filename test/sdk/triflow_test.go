package sdk

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/test/harness/program"
)

// binaryPath is set by TestMain.
var binaryPath string

func TestMain(m *testing.M) { os.Exit(program.RunTests(m, "../..", &binaryPath)) }

const waitTimeout = time.Minute

// triflow is a server process that can be restarted with the same ports and data.
type triflow struct {
	t          *testing.T
	process    *program.Program
	data       string
	grpc, http string // addresses for OTLP
	rest       string // base URL of the API
}

func startTriflow(t *testing.T) *triflow {
	ports, err := loopback.Ports(2)
	require.NoError(t, err)
	s := &triflow{t: t, data: t.TempDir(), grpc: "127.0.0.1:" + ports[0], http: "127.0.0.1:" + ports[1]}
	s.start()
	t.Cleanup(func() { require.NoError(t, s.process.Stop()) })
	return s
}

func (t *triflow) start() {
	t.t.Helper()
	var err error
	t.process, err = program.Start(binaryPath, nil, "all", "--data", t.data, "--ingestion-grpc", t.grpc, "--ingestion-http", t.http,
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0")
	require.NoError(t.t, err)
	ctx, cancel := context.WithTimeout(t.t.Context(), waitTimeout)
	defer cancel()

	match, err := t.process.Match(ctx, regexp.MustCompile(`Home page +(http://\S+)`))
	require.NoError(t.t, err)
	t.rest = match[0]
}

func (t *triflow) kill() { require.NoError(t.t, t.process.Kill()) }

// get decodes the JSON response to a GET request.
func (t *triflow) get(path string, out any) {
	t.t.Helper()
	r, err := http.NewRequestWithContext(t.t.Context(), http.MethodGet, t.rest+path, nil)
	require.NoError(t.t, err)
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t.t, err)
	defer resp.Body.Close()
	require.Equal(t.t, http.StatusOK, resp.StatusCode, path)
	require.NoError(t.t, json.NewDecoder(resp.Body).Decode(out))
}

// sender is an entry of /api/v1/ingestion/senders.
type sender struct {
	Service, SDK string
	Accepted     uint64 `json:",string"`
	Quality      struct{ Completeness *float64 }
}

// sender returns the entry for a service, or the zero value if there is none.
func (t *triflow) sender(service string) sender {
	t.t.Helper()
	var list struct{ Senders []sender }
	t.get("/api/v1/ingestion/senders", &list)

	for _, row := range list.Senders {
		if row.Service == service {
			return row
		}
	}
	return sender{}
}

// missing returns the number of spans that the API reports as lost by a service.
func (t *triflow) missing(service string) (items uint64) {
	t.t.Helper()
	var list struct {
		Faults []struct {
			Class, Kind, Subject, Signal string
			Items                        uint64 `json:",string"`
		}
	}
	t.get("/api/v1/ingestion/faults?class=FAULT_CLASS_OMISSION", &list)

	for _, f := range list.Faults {
		if f.Kind == "gap" && f.Subject == "default/"+service {
			require.Equal(t.t, "SIGNAL_TRACES", f.Signal)
			items += f.Items
		}
	}
	return items
}

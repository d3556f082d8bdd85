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

	"github.com/triflow/triflow/internal/loopback"
	"github.com/triflow/triflow/test/program"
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

func (s *triflow) start() {
	s.t.Helper()
	var err error
	s.process, err = program.Start(binaryPath, nil, "all", "--data", s.data, "--ingestion-grpc", s.grpc, "--ingestion-http", s.http,
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0")
	require.NoError(s.t, err)
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	match, err := s.process.Match(ctx, regexp.MustCompile(`Web UI +(http://\S+)`))
	require.NoError(s.t, err)
	s.rest = match[0]
}

func (s *triflow) kill() { require.NoError(s.t, s.process.Kill()) }

// get decodes the JSON response to a GET request.
func (s *triflow) get(path string, out any) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.rest+path, nil)
	require.NoError(s.t, err)
	resp, err := http.DefaultClient.Do(r)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	require.Equal(s.t, http.StatusOK, resp.StatusCode, path)
	require.NoError(s.t, json.NewDecoder(resp.Body).Decode(out))
}

// sender is an entry of /api/v1/ingestion/senders.
type sender struct {
	Service, SDK string
	Accepted     uint64 `json:",string"`
	Quality      struct{ Completeness *float64 }
}

// sender returns the entry for a service, or the zero value if there is none.
func (s *triflow) sender(service string) sender {
	s.t.Helper()
	var list struct{ Senders []sender }
	s.get("/api/v1/ingestion/senders", &list)
	for _, row := range list.Senders {
		if row.Service == service {
			return row
		}
	}
	return sender{}
}

// missing returns the number of spans that the API reports as lost by a service.
func (s *triflow) missing(service string) (items uint64) {
	s.t.Helper()
	var list struct {
		Faults []struct {
			Class, Kind, Subject, Signal string
			Items                        uint64 `json:",string"`
		}
	}
	s.get("/api/v1/ingestion/faults?class=FAULT_CLASS_OMISSION", &list)
	for _, f := range list.Faults {
		if f.Kind == "gap" && f.Subject == "default/"+service {
			require.Equal(s.t, "SIGNAL_TRACES", f.Signal)
			items += f.Items
		}
	}
	return items
}

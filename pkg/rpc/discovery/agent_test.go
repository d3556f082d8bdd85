package discovery_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
)

// newClient disables connection pooling so that no connection outlives the test.
func newClient(t *testing.T, address string) *api.Client {
	t.Helper()

	cfg := api.DefaultNonPooledConfig()
	cfg.Address = address
	client, err := api.NewClient(cfg)
	require.NoError(t, err)
	return client
}

// startConsul runs the Consul binary named by TRIFLOW_CONSUL, or consul from PATH.
func startConsul(t *testing.T) *api.Client {
	t.Helper()
	binary := testenv.Program(t, cmp.Or(os.Getenv("TRIFLOW_CONSUL"), "consul"))
	ports, err := loopback.Ports(4)
	require.NoError(t, err)

	cmd := exec.Command(binary, "agent", "-dev", "-node", "test", "-log-level", "err",
		"-bind", "127.0.0.1", "-client", "127.0.0.1", "-http-port", ports[0], "-server-port", ports[1],
		"-serf-lan-port", ports[2], "-serf-wan-port", ports[3], "-dns-port", "-1", "-grpc-port", "-1")
	// Consul 1.14 added another listener with a fixed port. Older versions reject its flag.
	help, _ := exec.Command(binary, "agent", "-help").CombinedOutput()
	if bytes.Contains(help, []byte("-grpc-tls-port")) {
		cmd.Args = append(cmd.Args, "-grpc-tls-port", "-1")
	}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	})
	client := newClient(t, "127.0.0.1:"+ports[0])
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()

	for {
		if leader, err := client.Status().Leader(); err == nil && leader != "" {
			return client
		}

		select {
		case <-tick.C:
		case <-t.Context().Done():
			t.FailNow()
		}
	}
}

// fakeAgent implements the part of the Consul API that this package uses. Its health checks do not
// expire.
type fakeAgent struct {
	ctx context.Context

	mu       sync.Mutex // guards the fields below
	index    uint64
	services map[string]*instance
	changed  chan struct{} // closed at each change
	down     bool          // health queries fail
	queries  []uint64      // index parameter of each query
}

type instance struct {
	registration api.AgentServiceRegistration
	passing      bool
}

func startFake(t *testing.T) (*fakeAgent, *api.Client) {
	t.Helper()

	ctx, cancel := context.WithCancel(context.Background())
	f := &fakeAgent{ctx: ctx, index: 10, services: make(map[string]*instance), changed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /v1/agent/service/register", f.register)
	mux.HandleFunc("PUT /v1/agent/service/deregister/{id}", f.deregister)
	mux.HandleFunc("PUT /v1/agent/check/update/{id}", f.updateCheck)
	mux.HandleFunc("GET /v1/health/service/{name}", f.health)
	server := httptest.NewServer(mux)
	t.Cleanup(func() { cancel(); server.Close() })
	return f, newClient(t, server.Listener.Addr().String())
}

// change applies a mutation and wakes all blocking queries.
func (f *fakeAgent) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.index++
	do()
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeAgent) register(w http.ResponseWriter, r *http.Request) {
	in := &instance{}
	if err := json.NewDecoder(r.Body).Decode(&in.registration); err != nil || in.registration.Check == nil {
		http.Error(w, fmt.Sprint(err), http.StatusBadRequest)
		return
	}

	f.change(func() { f.services[in.registration.ID] = in })
}

func (f *fakeAgent) updateCheck(w http.ResponseWriter, r *http.Request) {
	var update struct {
		Status string `json:"Status"`
	}
	if err := json.NewDecoder(r.Body).Decode(&update); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	f.change(func() {
		for _, in := range f.services {
			if in.registration.Check.CheckID == r.PathValue("id") {
				in.passing = update.Status == api.HealthPassing
				return
			}
		}

		w.WriteHeader(http.StatusNotFound)
	})
}

func (f *fakeAgent) deregister(w http.ResponseWriter, r *http.Request) {
	f.change(func() {
		if _, ok := f.services[r.PathValue("id")]; ok {
			delete(f.services, r.PathValue("id"))
			return
		}
		w.WriteHeader(http.StatusNotFound)
	})
}

func (f *fakeAgent) health(w http.ResponseWriter, r *http.Request) {
	index, _ := strconv.ParseUint(r.URL.Query().Get("index"), 10, 64) // 0 if absent
	f.mu.Lock()
	f.queries = append(f.queries, index)
	f.mu.Unlock()

	for {
		f.mu.Lock()
		changed, down, now := f.changed, f.down, f.index
		var entries []*api.ServiceEntry
		for _, in := range f.services {
			if in.passing && in.registration.Name == r.PathValue("name") {
				entries = append(entries, &api.ServiceEntry{
					Node:    &api.Node{Address: "192.0.2.1"},
					Service: &api.AgentService{Address: in.registration.Address, Port: in.registration.Port},
				})
			}
		}
		f.mu.Unlock()
		if down {
			http.Error(w, "No cluster leader", http.StatusInternalServerError)
			return
		}
		if now != index {
			w.Header().Set("X-Consul-Index", strconv.FormatUint(now, 10))
			_ = json.NewEncoder(w).Encode(entries) // a failure surfaces in the client
			return
		}

		select {
		case <-changed:
		case <-r.Context().Done():
			return
		case <-f.ctx.Done():
			return
		}
	}
}

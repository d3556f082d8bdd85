package anomaly

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/tenant"
)

const prometheus, victoriaMetrics = "prometheus", "victoria-metrics"

// backend is a running Prometheus or VictoriaMetrics.
type backend struct {
	program string
	url     *url.URL
}

func startBackend(t *testing.T, program string, args ...string) *backend {
	path, dir := testenv.Program(t, program), t.TempDir()
	ports, err := loopback.Ports(1)
	require.NoError(t, err)

	b := &backend{program, &url.URL{Scheme: "http", Host: "127.0.0.1:" + ports[0]}}
	ready := "/health"
	if program == prometheus {
		ready = "/-/ready"
		args = append(args, "--config.file="+os.DevNull, "--storage.tsdb.path="+dir, "--web.listen-address="+b.url.Host, "--web.enable-remote-write-receiver")
	} else {
		args = append(args, "-storageDataPath="+dir, "-httpListenAddr="+b.url.Host, "-retentionPeriod=100y", "-memory.allowedBytes=256MB", "-search.disableCache")
	}
	var output strings.Builder
	cmd := exec.Command(path, args...)
	cmd.SysProcAttr, cmd.Stderr = testenv.ExitWithParent(), &output
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		if cmd.Wait(); t.Failed() {
			t.Log(output.String()[max(0, output.Len()-2000):])
		}
	})
	require.Eventually(t, func() bool { return b.get(ready) }, time.Minute, 20*time.Millisecond)
	return b
}

func (b *backend) get(path string) bool {
	resp, err := http.Get(b.url.String() + path)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// flush makes accepted samples visible to queries.
func (b *backend) flush() {
	if b.program == victoriaMetrics {
		b.get("/internal/force_flush")
	}
}

// proxy adds TLS, basic authentication and faults to a backend.
type proxy struct {
	*backend
	down    atomic.Bool
	failing atomic.Int64 // if positive, the number of the next write whose response is lost
	tenants sync.Map     // values of the tenant header
	config  func(*Config)
}

func newProxy(t *testing.T, b *backend) *proxy {
	p, forward := &proxy{backend: b}, httputil.NewSingleHostReverseProxy(b.url)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.tenants.Store(r.Header.Get(tenant.Header), true)
		// The server closes the body when the response starts, which may precede the proxy's last read.
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		switch user, password, _ := r.BasicAuth(); {
		case user != "triflow" || password != "p@ss":
			w.WriteHeader(http.StatusUnauthorized)
		case p.down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/api/v1/write" && p.failing.Add(-1) == 0:
			forward.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusGatewayTimeout)
		default:
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	base := settings.Secret(fmt.Sprintf("https://triflow:p%%40ss@%s", server.Listener.Addr()))
	p.config = func(c *Config) {
		c.Remote.WriteURL, c.Remote.QueryURL, c.Remote.CAFile = base+"/api/v1/write", base, caFile
	}
	return p
}

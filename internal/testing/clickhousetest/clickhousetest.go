// Package clickhousetest provides a ClickHouse database to integration tests.
//
// It uses the HTTP endpoint in TRIFLOW_TEST_CLICKHOUSE, such as http://user:password@host:8123.
// Otherwise it starts test/harness/chserver, which the tests of a package share.
package clickhousetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const timeout = 2 * time.Minute

// shared is the chserver process of the test binary.
var shared struct {
	once sync.Once
	url  string
	err  error
	stop func()
}

// Main runs the tests and then calls Stop. Call it from TestMain.
func Main(m *testing.M) {
	defer Stop()
	m.Run()
}

// Stop stops the shared server, if any, and deletes its data.
func Stop() {
	if shared.stop != nil {
		shared.stop()
	}
}

// Server is an empty database behind a proxy that can inject faults. It is safe for concurrent use.
type Server struct {
	// URL is a value for --clickhouse.
	URL string

	unreachable, losingResponses atomic.Bool
}

// New creates a database that is dropped when the test ends.
func New(t testing.TB) *Server {
	t.Helper()
	target, err := url.Parse(endpoint(t))
	require.NoError(t, err)
	admin, name := open(t, target.String()), "test_"+rand.Text()
	require.EventuallyWithT(t, func(c *assert.CollectT) { require.NoError(c, admin.Ping(t.Context())) }, timeout, 100*time.Millisecond)
	require.NoError(t, admin.Exec(t.Context(), "CREATE DATABASE "+name))

	s := new(Server)
	proxy := httptest.NewServer(s.handler(&url.URL{Scheme: target.Scheme, Host: target.Host}))
	s.URL = (&url.URL{Scheme: "http", User: target.User, Host: proxy.Listener.Addr().String(), Path: name}).String()
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()

		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		require.NoError(t, admin.Exec(ctx, "DROP DATABASE "+name))
	})
	return s
}

func (s *Server) handler(target *url.URL) http.Handler {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ModifyResponse: func(*http.Response) error {
			if s.losingResponses.Load() {
				return errors.New("response lost")
			}
			return nil
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.unreachable.Load() {
			panic(http.ErrAbortHandler)
		}

		// The server closes the request body when the response starts. If the transport has not yet seen the end
		// of that body, it aborts the response.
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}

		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	})
}

// SetReachable sets whether requests reach the database. Otherwise their connections are closed.
func (s *Server) SetReachable(reachable bool) { s.unreachable.Store(!reachable) }

// SetLosingResponses sets whether connections are closed after the database has executed a request.
func (s *Server) SetLosingResponses(losing bool) { s.losingResponses.Store(losing) }

// Open returns a pool that is closed when the test ends.
func (s *Server) Open(t testing.TB) *clickhouse.DB { return open(t, s.URL) }

func open(t testing.TB, address string) *clickhouse.DB {
	t.Helper()

	db, err := clickhouse.Open(clickhouse.Config{URL: settings.Secret(address)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func endpoint(t testing.TB) string {
	t.Helper()
	if address := os.Getenv("TRIFLOW_TEST_CLICKHOUSE"); address != "" {
		return address
	}

	program := testenv.Program(t, "chserver")
	shared.once.Do(func() { shared.url, shared.stop, shared.err = start(program) })
	require.NoError(t, shared.err)
	return shared.url
}

func start(program string) (address string, stop func(), err error) {
	ports, err := loopback.Ports(1)
	if err != nil {
		return "", nil, err
	}

	dir, err := os.MkdirTemp("", "triflow-clickhouse-")
	if err != nil {
		return "", nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, program, "-data", dir, "-listen", "127.0.0.1:"+ports[0])
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, testenv.ExitWithParent()
	stop = func() {
		cancel()

		_ = cmd.Wait()
		_ = os.RemoveAll(dir)
	}
	if err := cmd.Start(); err != nil {
		stop()
		return "", nil, fmt.Errorf("start chserver: %w", err)
	}
	return "http://127.0.0.1:" + ports[0], stop, nil
}

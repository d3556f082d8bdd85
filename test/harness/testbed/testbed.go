// Package testbed runs a small application with real OpenTelemetry instrumentation, PostgreSQL and
// Redis as local processes. README.md describes the services and how to inject faults.
package testbed

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/test/harness/program"
)

// Names of the services and of the database systems.
const (
	Storefront = "storefront"
	Catalog    = "catalog"
	Orders     = "orders"
	Payments   = "payments"
	PostgreSQL = "postgresql"
	Redis      = "redis"
)

const replicasPerService = 2

// ErrMissing means that a prerequisite is not installed.
var ErrMissing = errors.New("not installed (run make testbed-packages)")

// Config configures a Testbed.
type Config struct {
	// SourceDir is the directory of this package.
	SourceDir string
	// Endpoint is the base URL of the OTLP/HTTP receiver.
	Endpoint string
	// RecordDir, if set, receives a copy of all telemetry as OTLP/JSON lines, one file per signal.
	RecordDir string
	// Env holds additional environment variables for all replicas, as KEY=value.
	Env []string
}

// Testbed is a running application. StartReplica, RestartRedis and Close must not be called
// concurrently.
type Testbed struct {
	// Services holds the load balancer of each service by name.
	Services map[string]*Balancer
	// Stores holds the PostgreSQL and Redis servers by name.
	Stores map[string]Store
	// DB is an uninstrumented connection pool to the application's database.
	DB *sql.DB

	sourceDir, tempDir string
	env                []string // shared by all replicas
	cleanups           []func() error
}

// Start returns once every replica accepts requests. ctx limits only the startup; the caller must
// call Close. The error wraps ErrMissing if a prerequisite is not installed.
func Start(ctx context.Context, cfg Config) (*Testbed, error) {
	tb := &Testbed{Services: make(map[string]*Balancer), Stores: make(map[string]Store), sourceDir: cfg.SourceDir}
	if err := tb.start(ctx, cfg); err != nil {
		return nil, errors.Join(err, tb.Close())
	}
	return tb, nil
}

func (tb *Testbed) start(ctx context.Context, cfg Config) (err error) {
	if _, err := os.Stat(filepath.Join(tb.sourceDir, "node", "node_modules")); err != nil {
		return fmt.Errorf("npm packages: %w", ErrMissing)
	}
	if tb.tempDir, err = tb.makeTempDir(); err != nil {
		return err
	}
	if cfg.RecordDir != "" {
		if cfg.Endpoint, err = tb.startRecorder(cfg.RecordDir, cfg.Endpoint); err != nil {
			return fmt.Errorf("start recorder: %w", err)
		}
	}
	// The default resource detectors also query the metadata services of cloud providers.
	tb.env = []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + cfg.Endpoint, "OTEL_NODE_RESOURCE_DETECTORS=env"}
	tb.env = append(tb.env, cfg.Env...)
	for _, step := range []func(context.Context) error{tb.startRedis, tb.startPostgres, tb.buildPayments, tb.startServices} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (tb *Testbed) buildPayments(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-o", filepath.Join(tb.tempDir, Payments), "./payments")
	cmd.Dir = tb.sourceDir
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build payments: %w\n%s", err, output)
	}
	return nil
}

func (tb *Testbed) startServices(ctx context.Context) error {
	for _, service := range []string{Payments, Catalog, Orders, Storefront} { // callees first
		b := new(Balancer)
		b.URL, tb.Services[service] = tb.serve(b), b
		tb.env = append(tb.env, strings.ToUpper(service)+"_URL="+b.URL)

		for range replicasPerService {
			if err := tb.StartReplica(ctx, service, "1.0.0"); err != nil {
				return err
			}
		}
	}
	return nil
}

// StartReplica adds a replica with the given service.version to a service. env overrides the
// replica's environment. Each replica reports a host of its own.
func (tb *Testbed) StartReplica(ctx context.Context, service, version string, env ...string) error {
	cmd := command(filepath.Join(tb.tempDir, Payments))
	if service != Payments {
		cmd = command("node", "--require", "@opentelemetry/auto-instrumentations-node/register", service+".js")
		cmd.Dir = filepath.Join(tb.sourceDir, "node")
	}

	b := tb.Services[service]
	instance := fmt.Sprintf("%s-%d", service, len(b.Replicas()))
	cmd.Env = slices.Concat(os.Environ(), tb.env, []string{
		"OTEL_SERVICE_NAME=" + service,
		fmt.Sprintf("OTEL_RESOURCE_ATTRIBUTES=service.version=%s,service.instance.id=%s,host.name=%[2]s", version, instance),
	}, env)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}

	p, match, err := tb.run(ctx, cmd, `listening on http://(\S+)\n`, (*program.Program).Kill)
	if err != nil {
		return fmt.Errorf("start %s: %w", instance, err)
	}
	b.add(&Replica{Program: p, Instance: instance, Version: version, stdin: stdin, proxy: newProxy(match[0])})
	return nil
}

// Close stops all processes and deletes their data. Telemetry that was not yet exported is lost.
func (tb *Testbed) Close() (err error) {
	for _, cleanup := range slices.Backward(tb.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

// command prepares a process that outlives the startup context.
func command(name string, args ...string) *exec.Cmd {
	return exec.CommandContext(context.Background(), name, args...)
}

// run starts cmd, waits for output that matches ready and returns the submatches. Close calls stop.
func (tb *Testbed) run(ctx context.Context, cmd *exec.Cmd, ready string, stop func(*program.Program) error) (*program.Program, []string, error) {
	if errors.Is(cmd.Err, exec.ErrNotFound) {
		return nil, nil, fmt.Errorf("%s: %w", cmd.Path, ErrMissing)
	}

	p, err := program.StartCommand(cmd)
	if err != nil {
		return nil, nil, err
	}

	tb.cleanups = append(tb.cleanups, func() error { return stop(p) })
	match, err := p.Match(ctx, regexp.MustCompile(ready))
	return p, match, err
}

// serve runs an HTTP server until Close and returns its URL.
func (tb *Testbed) serve(h http.Handler) string {
	server := httptest.NewServer(h)
	tb.cleanups = append(tb.cleanups, func() error {
		server.CloseClientConnections()
		server.Close()
		return nil
	})
	return server.URL
}

func (tb *Testbed) makeTempDir() (string, error) {
	dir, err := os.MkdirTemp("", "triflow-testbed-")
	if err == nil {
		tb.cleanups = append(tb.cleanups, func() error { return os.RemoveAll(dir) })
	}
	return dir, err
}

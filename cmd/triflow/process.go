package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/cmd/triflow/internal/datadir"
	"github.com/triflow/triflow/cmd/triflow/internal/memory"
	"github.com/triflow/triflow/cmd/triflow/internal/selfmetrics"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/discovery"
	"github.com/triflow/triflow/pkg/rpc/feed"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/certificate"
	"github.com/triflow/triflow/pkg/security/origin"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/redisclient"
)

// rpcTimeout applies to calls between services that have no deadline.
const rpcTimeout = 10 * time.Second

// commonFlags is shared by all server commands.
type commonFlags struct {
	// Without its empty default, Kong would expand an empty value of Data to the working directory.
	Data      string       `name:"data" type:"path" default:"" help:"Data directory, with one subdirectory per service. Defaults to $$STATE_DIRECTORY, $$XDG_STATE_HOME/triflow or ~/.local/state/triflow. With --demo, it defaults to a temporary directory." placeholder:"DIR"`
	Redis     settings.URL `name:"redis" help:"Optional Redis server, or any node of a Redis Cluster (redis://host:port), for sharing cached decisions and tenant limits. It needs no persistence." placeholder:"URL"`
	Memory    int64        `name:"memory-limit" type:"bytes" default:"0" help:"Process memory limit, at least 128MiB. Caches and buffers follow it. The Go runtime's limit is lower by 10% or 48MiB, whichever is more. 0 uses GOMEMLIMIT if set, otherwise the cgroup or machine memory."`
	LogLevel  string       `name:"log-level" default:"info" enum:"debug,info,warn,error" help:"Minimum log level: debug, info, warn or error."`
	LogFormat string       `name:"log-format" default:"text" enum:"text,json" help:"Log format: text or json."`
	Profiles  bool         `name:"profiles" help:"Serve pprof profiles at /debug/pprof/ on the admin port, only to clients of a loopback address such as kubectl port-forward."`

	InternalSecret settings.Secret `name:"internal-secret" help:"Secret of at least 32 random characters, equal on all services, from which they derive certificates for mTLS. Internal ports on an address other than loopback require it or the --internal-tls-* files." placeholder:"SECRET"`
	InternalCA     string          `name:"internal-tls-ca-file" type:"path" help:"PEM CA bundle for mTLS between services, including Raft and attestation. Peer certificates must have the DNS name triflow. Reloaded on change." placeholder:"FILE"`
	InternalCert   string          `name:"internal-tls-cert-file" type:"path" help:"PEM certificate chain for mTLS between services." placeholder:"FILE"`
	InternalKey    string          `name:"internal-tls-key-file" type:"path" help:"PEM private key for mTLS between services." placeholder:"FILE"`

	AllowedHosts []string `name:"allowed-hosts" placeholder:"HOST" help:"Host names, besides localhost, that unauthenticated HTTP requests to a loopback address may use, such as that of a reverse proxy or host.docker.internal. * allows all."`

	ClickHouse clickhouse.Config `embed:""`
}

// process holds the components of a process and the resources they share.
type process struct {
	service      string
	flags        commonFlags
	log          *slog.Logger
	metrics      *selfmetrics.Metrics
	interceptors *rpc.Interceptors
	feeds        map[string]*feed.Feed // of the services of this process
	redis        redis.UniversalClient // nil if not configured
	clickhouse   *clickhouse.DB        // nil if not configured
	conn         func(service string) grpc.ClientConnInterface
	members      func(service string) (*discovery.Members, error) // nil in "triflow all"
	rpcAddress   func() (string, error)                           // host:port at which peers reach this instance; nil in "triflow all"
	listen       func(address string) (net.Listener, error)       // nil uses TCP
	inputEnd     <-chan struct{}                                  // nil unless the input is finite
	auth         *auth.Authenticator                              // nil disables public TLS and authentication
	access       processAccess                                    // set by setupAuth
	demoListener net.Listener                                     // nil unless the demo shop bypasses TLS
	guard        *origin.Guard                                    // validates the Host header on unauthenticated listeners
	internalTLS  *certificate.PeerTLS                             // nil disables internal TLS
	data         *datadir.Dir                                     // nil in a stateless process
	volume       *datadir.Volume                                  // nil until a service asks for its data directory
	gatewayURL   string                                           // set before run if the process has a gateway
	memory       *memory.Manager
	components   []component
	closers      []func() error
}

// newStatelessProcess is like newProcess without the data directory, the databases and internal RPC.
func newStatelessProcess(service string, s commonFlags, stderr io.Writer) (_ *process, err error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(s.LogLevel)); err != nil {
		return nil, fmt.Errorf("log-level: %w", err)
	}
	if err := origin.ValidateHosts(s.AllowedHosts); err != nil {
		return nil, err
	}

	p := &process{service: service, flags: s, log: newLogger(stderr, level, s.LogFormat), feeds: map[string]*feed.Feed{}}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()

	p.guard = origin.NewGuard(append([]string{hostname()}, s.AllowedHosts...), p.log) // default links use the host name

	newBudget := membudget.NewDedicated
	if service == "all" {
		newBudget = membudget.New
	}
	if p.memory, err = memory.NewManager(s.Memory, newBudget, p.log); err != nil {
		return nil, err
	}

	p.closers = append(p.closers, p.memory.Close)
	if p.metrics, err = selfmetrics.New(service, buildVersion()); err != nil {
		return nil, err
	}

	p.closers = append(p.closers, func() error { return p.metrics.Close(context.Background()) })

	// The runtime reports collections from outside the bubble of a virtual clock, which is not allowed.
	if !hasVirtualClock {
		p.add(stageAdmin, "memory", p.memory.Run, nil)
	}
	if err := p.memory.Observe(p.meter("memory")); err != nil {
		return nil, err
	}
	return p, nil
}

// newProcess creates the shared resources for the named service. Without s.Data, the data directory
// is temporary. The caller must call close.
func newProcess(service string, s commonFlags, stderr io.Writer) (_ *process, err error) {
	p, err := newStatelessProcess(service, s, stderr)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()

	if p.interceptors, err = rpc.NewInterceptors(p.log, p.metrics.Meter("rpc"), rpcTimeout); err != nil {
		return nil, err
	}

	p.interceptors.Inner = memory.LimitQueries(p.memory.Budget)
	if runsQueries(service) {
		p.memory.Budget.Track(membudget.Queries, p.memory.Budget.QueryBytes)
	}

	if err := p.loadInternalTLS(); err != nil {
		return nil, err
	}
	if s.Data == "" {
		if p.flags.Data, err = os.MkdirTemp("", "triflow-"); err != nil {
			return nil, fmt.Errorf("create temporary data directory: %w", err)
		}

		p.closers = append(p.closers, func() error { return os.RemoveAll(p.flags.Data) })
	}
	if p.data, err = datadir.Open(p.flags.Data, s.ClickHouse.URL != "", p.log); err != nil {
		return nil, err
	}
	if p.clickhouse, err = clickhouse.Open(s.ClickHouse); err != nil {
		return nil, err
	}
	if p.clickhouse != nil {
		p.closers = append(p.closers, p.clickhouse.Close)
	}
	if s.Redis != "" {
		client, err := redisclient.New(string(s.Redis))
		if err != nil {
			return nil, fmt.Errorf("redis must have the form redis[s]://[USER:PASSWORD@]HOST:PORT[/DB][?OPTIONS], got %q", s.Redis) // err may quote the password
		}
		redis.SetLogger(redisLog{p.log})
		p.redis = client
		p.closers = append(p.closers, p.redis.Close)
	}
	return p, nil
}

// runsQueries reports whether the process of a service has queries that reserve memory.
func runsQueries(service string) bool {
	return !slices.Contains([]string{"ingestion", "sampling", "diagnosis", "remediation", "watcher"}, service)
}

// newLogger returns a logger that writes to w. format is "text" or "json".
func newLogger(w io.Writer, level slog.Level, format string) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// redisLog logs the Redis client's messages at debug level, because it reports every failed
// connection.
type redisLog struct{ log *slog.Logger }

// Printf implements the go-redis logging interface.
func (r redisLog) Printf(ctx context.Context, format string, v ...any) {
	r.log.DebugContext(ctx, "redis client", "message", fmt.Sprintf(format, v...))
}

// close releases shared resources in reverse order of creation.
func (p *process) close() error {
	var errs []error
	for i := len(p.closers) - 1; i >= 0; i-- {
		errs = append(errs, p.closers[i]())
	}

	p.closers = nil
	return errors.Join(errs...)
}

func (p *process) logger(service string) *slog.Logger { return p.log.With("triflow.service", service) }
func (p *process) meter(service string) metric.Meter  { return p.metrics.Meter(service) }

// ready returns nil if all components are ready. A full disk does not count, because queries still
// work.
func (p *process) ready() error {
	var errs []error
	for _, c := range p.components {
		if c.ready != nil {
			if err := c.ready(); err != nil && !errors.Is(err, diskspace.ErrFull) {
				errs = append(errs, fmt.Errorf("%s: %w", c.name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// serveMetrics omits the names of tenants and their services, unless the request has a token with
// cluster access.
func (p *process) serveMetrics(w http.ResponseWriter, r *http.Request) {
	handler := p.metrics.PublicHandler()
	if authorization := r.Header.Get("Authorization"); authorization != "" && p.auth.RequiresToken() {
		caller, err := p.auth.AuthorizeRequest(r.Context(), authorization, "", auth.Read)
		if err == nil && p.auth.HasClusterAccess(caller) {
			handler = p.metrics.Handler()
		}
	}
	handler.ServeHTTP(w, r)
}

// admin returns the handler for health checks and metrics.
func (p *process) admin(metrics http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok\n")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		err := p.ready()
		if r.URL.Query().Get("exclude") != "disk" {
			err = errors.Join(p.volume.Err(), err)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}

		_, _ = io.WriteString(w, "ok\n")
	})
	mux.Handle("GET /metrics", metrics)
	return mux
}

// serveAdmin adds the admin server, which shuts down last.
func (p *process) serveAdmin(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("admin: %w", err)
	}

	mux := p.admin(http.HandlerFunc(p.serveMetrics))
	if p.flags.Profiles {
		mux.Handle("GET /debug/pprof/", origin.LoopbackOnly(http.HandlerFunc(pprof.Index)))
		mux.Handle("GET /debug/pprof/profile", origin.LoopbackOnly(http.HandlerFunc(pprof.Profile)))
		mux.Handle("GET /debug/pprof/trace", origin.LoopbackOnly(http.HandlerFunc(pprof.Trace)))
	}

	server := &http.Server{Handler: p.guard.Handler(mux), ReadHeaderTimeout: rpcTimeout}
	p.add(stageAdmin, "admin", func(ctx context.Context) error {
		stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // Serve reports the result
		defer stop()
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	}, nil)
	return nil
}

package gateway

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway/internal/mcpapi"
	"github.com/triflow/triflow/gateway/internal/naming"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/origin"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

const (
	headerTimeout   = 10 * time.Second
	idleTimeout     = 2 * time.Minute
	drainTimeout    = 3 * time.Second
	maxBodyBytes    = 4 << 20
	maxRestoreBytes = 88 << 20 // the largest backup in base64
)

// Deps holds the gateway's dependencies.
type Deps struct {
	Log *slog.Logger
	// Interceptors instrument the services that the gateway implements itself.
	Interceptors *rpc.Interceptors
	// Conn returns the connection to a service given its full name, such as
	// "triflow.assembly.v1.AssemblyService".
	Conn func(service string) grpc.ClientConnInterface
	// Access provides TLS and authentication. Nil disables both.
	Access *auth.Authenticator
	// Guard validates the Host header while authentication is disabled. It may be nil.
	Guard *origin.Guard
	// Listen opens the listener. It defaults to Access.Listen.
	Listen func(address string) (net.Listener, error)
	// Feeds has the events that Watch sends.
	Feeds Feeds
	// Settings is the active configuration with secrets masked.
	Settings []*gatewayv1.Setting
	// UI holds the built web UI, or nil if the binary does not include it.
	UI fs.FS
	// Admin serves /healthz, /readyz and /metrics.
	Admin http.Handler
	// Memory holds the reservations of queries, and signals when responses must be given up. It may be nil.
	Memory *membudget.Budget
	// Version is the version of Triflow, for the OpenAPI description and MCP clients.
	Version string
}

// Gateway is the public HTTP server.
type Gateway struct {
	log      *slog.Logger
	listener net.Listener
	server   *http.Server
	streams  *streamLimiter
	routes   []string
	running  atomic.Bool
}

// New binds the listen address so that port conflicts are reported early. Run starts serving.
func New(cfg Config, deps Deps) (*Gateway, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Listen == nil {
		deps.Listen = deps.Access.Listen
	}

	listener, err := deps.Listen(cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("gateway.listen: %w", err)
	}

	streams, mux := newStreamLimiter(), new(route.Mux)
	handler, err := newHandler(cfg, deps, streams, mux)
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}

	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &Gateway{
		log: deps.Log, listener: listener, streams: streams, routes: mux.Patterns,
		server: &http.Server{
			Handler: handler, Protocols: protocols,
			ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
			ErrorLog: slog.NewLogLogger(deps.Log.Handler(), slog.LevelDebug),
		},
	}, nil
}

// Addr returns the listen address.
func (g *Gateway) Addr() net.Addr { return g.listener.Addr() }

// Routes returns the registered http.ServeMux patterns. "/api/" stands for the REST bindings of the
// listed RPC methods.
func (g *Gateway) Routes() []string { return slices.Clone(g.routes) }

// Ready returns nil while the gateway is serving.
func (g *Gateway) Ready() error {
	if !g.running.Load() {
		return errors.New("gateway is not running")
	}
	return nil
}

// Run serves until ctx is done, then cancels streams and gives other requests 3 s to finish. It
// must be called at most once.
func (g *Gateway) Run(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- g.server.Serve(g.listener) }()
	g.running.Store(true)
	defer g.running.Store(false)

	select {
	case err := <-served:
		return fmt.Errorf("serve gateway: %w", err)
	case <-ctx.Done():
	}
	g.streams.close()

	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	if err := g.server.Shutdown(drain); err != nil {
		g.log.Warn("shutdown timed out, closing active connections", "error", err)
		_ = g.server.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve gateway: %w", err)
	}
	return nil
}

func newHandler(cfg Config, deps Deps, streams *streamLimiter, mux *route.Mux) (http.Handler, error) {
	local := newLocalConns(deps.Settings, deps.Feeds, deps.Interceptors)
	access := authorizer{log: deps.Log, control: deps.Access, required: methodRoles(), tenantHeaders: []string{tenant.Header, cfg.TenantHeader}, otlp: cfg.OTLP}
	ingestion := ingestionv1.NewIngestionServiceClient(deps.Conn(ingestionv1.IngestionService_ServiceDesc.ServiceName))
	evidence := diagnosisv1.NewEvidenceServiceClient(deps.Conn(diagnosisv1.EvidenceService_ServiceDesc.ServiceName))
	plans := remediationv1.NewRemediationServiceClient(deps.Conn(remediationv1.RemediationService_ServiceDesc.ServiceName))
	notifications := remediationv1.NewNotificationServiceClient(deps.Conn(remediationv1.NotificationService_ServiceDesc.ServiceName))
	lists := wholeLists()

	directories, nameService := newNames(deps)
	local[gatewayv1.NameService_ServiceDesc.ServiceName] = nameService

	conn := func(service string) grpc.ClientConnInterface {
		c, ok := local[service]
		if !ok {
			c = ledgerConn{sampleDeletingConn{traceQLConn{partialHeaderConn{deps.Conn(service)}}, ingestion, evidence, notifications}, deps.Conn}
			c = pagingConn{reportConn{c, plans}, lists}
			c = naming.Conn{ClientConnInterface: c, Directories: directories}
		}
		return authorizedConn{streams.wrap(analysisTimeoutConn{c}), access}
	}
	if err := mountREST(mux, conn, deps.Version); err != nil {
		return nil, err
	}
	mountConnect(mux, conn)
	mountCompat(mux, conn, deps.Memory)
	mux.Handle("/mcp", mcpapi.API{
		Diagnosis:   diagnosisv1.NewDiagnosisServiceClient(conn(diagnosisv1.DiagnosisService_ServiceDesc.ServiceName)),
		Assembly:    assemblyv1.NewAssemblyServiceClient(conn(assemblyv1.AssemblyService_ServiceDesc.ServiceName)),
		Logs:        logsv1.NewLogsServiceClient(conn(logsv1.LogsService_ServiceDesc.ServiceName)),
		Series:      anomalyv1.NewSeriesServiceClient(conn(anomalyv1.SeriesService_ServiceDesc.ServiceName)),
		Remediation: remediationv1.NewRemediationServiceClient(conn(remediationv1.RemediationService_ServiceDesc.ServiceName)),
		Now:         time.Now,
	}.Handler(deps.Version))
	mux.Handle(alertsRoute, receiveAlerts(conn(diagnosisv1.AlertService_ServiceDesc.ServiceName)))
	handleUnary(mux, gatewayv1.CallerService_GetCaller_FullMethodName, access.getCaller)

	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		mux.Handle(path, deps.Admin)
	}
	mountHealth(mux, deps.Admin)
	mountReflection(mux)
	if deps.Access.RequiresToken() {
		mountSessions(mux, deps.Access, deps.Log)
	}
	mountUI(mux, deps.UI)
	handler := reserveResponses(deps.Memory, access.authenticate(mux))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w.Header())

		err := origin.Check(r)
		if err == nil && deps.Access.AcceptsAnonymousSender(tenant.Default) {
			err = deps.Guard.CheckHost(r)
		}
		if err != nil {
			writeAuthError(w, r, status.Error(codes.PermissionDenied, err.Error()))
			return
		}

		r.Body = http.MaxBytesReader(w, r.Body, bodyLimit(r.URL.Path))
		handler.ServeHTTP(w, withHeader(r, w.Header()))
	}), nil
}

// setSecurityHeaders blocks third-party content, framing and MIME sniffing.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "+
		"font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
}

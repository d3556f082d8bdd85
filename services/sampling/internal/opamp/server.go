package opamp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/open-telemetry/opamp-go/protobufs"
	"github.com/open-telemetry/opamp-go/server"
	"github.com/open-telemetry/opamp-go/server/types"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/origin"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fleet"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
)

const (
	// Path is the HTTP path of the OpAMP endpoint.
	Path                = "/v1/opamp"
	maxConcurrentPushes = 16
	shutdownTimeout     = 2 * time.Second
	readHeaderTimeout   = 10 * time.Second
	readTimeout         = time.Minute
	idleTimeout         = 2 * time.Minute
)

// Server serves OpAMP over WebSocket and HTTP polling. It is safe for concurrent use.
type Server struct {
	log       *slog.Logger
	now       func() time.Time
	access    *auth.Authenticator
	guard     *origin.Guard
	listener  net.Listener
	documents *fsm.FSM

	mu      sync.Mutex // guards tenants and its values
	tenants map[string]*tenantAgents
}

// tenantAgents holds the agents of one tenant.
type tenantAgents struct {
	fleet *fleet.Fleet
	conns map[fleet.ID]*connection // open WebSockets
	seen  map[string]uint64        // revisions of the documents in fleet
}

// connection is a WebSocket or a single HTTP request.
type connection struct {
	types.Connection // set before the first message
	persistent       bool
	authorization    string
	owner            string
	credential       fleet.Credential
}

// NewServer listens on address. An empty address disables the server.
func NewServer(address string, documents *fsm.FSM, access *auth.Authenticator, guard *origin.Guard, log *slog.Logger, now func() time.Time) (*Server, error) {
	s := &Server{log: log, now: now, access: access, guard: guard, documents: documents, tenants: map[string]*tenantAgents{}}
	if address == "" {
		return s, nil
	}

	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("sampling.opamp: %w", err)
	}

	s.listener = l
	return s, nil
}

// Addr returns the listen address. The server must be enabled.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Run serves agents and pushes configuration changes over their WebSockets until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	if s.listener == nil {
		return nil
	}

	handle, withConn, err := server.New(nil).Attach(server.Settings{Callbacks: types.Callbacks{OnConnecting: s.accept}})
	if err != nil {
		return fmt.Errorf("serve OpAMP: %w", err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc(Path, handle)
	var handler http.Handler = mux
	if !s.access.RequiresToken() {
		handler = s.guard.Handler(mux) // the WebSocket handshake checks the origin itself
	}

	srv := &http.Server{
		Handler: handler, ConnContext: withConn, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: readHeaderTimeout, ReadTimeout: readTimeout, IdleTimeout: idleTimeout,
	}
	connCtx, closeConns := context.WithCancel(context.WithoutCancel(ctx))
	listener := &trackingListener{Listener: s.listener, ctx: connCtx}
	defer listener.active.Wait()
	var group errgroup.Group
	group.Go(func() error { return srv.Serve(s.access.WrapListener(listener)) })
	s.watchDocuments(ctx)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if srv.Shutdown(stop) != nil {
		_ = srv.Close() // abort the remaining requests
	}
	closeConns()
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve OpAMP: %w", err)
	}
	return nil
}

// watchDocuments pushes the agent documents whenever they change.
func (s *Server) watchDocuments(ctx context.Context) {
	for {
		updated := s.documents.DocumentsChanged()
		s.pushConfigs(ctx)

		select {
		case <-ctx.Done():
			return
		case <-updated:
		}
	}
}

// pendingOffers loads changed documents and returns the messages to push.
func (s *Server) pendingOffers() map[*connection][]*protobufs.ServerToAgent {
	s.mu.Lock()
	defer s.mu.Unlock()

	offers := map[*connection][]*protobufs.ServerToAgent{}
	for owner, a := range s.tenants {
		if !s.loadDocuments(owner, a) {
			continue
		}

		for id, conn := range a.conns {
			if offer := a.fleet.Offer(id, s.now()); offer != nil {
				offers[conn] = append(offers[conn], offer)
			}
		}
	}
	return offers
}

// loadDocuments updates a tenant's configurations and reports whether they changed. s.mu must be held.
func (s *Server) loadDocuments(owner string, a *tenantAgents) bool {
	changes, _ := s.documents.DocumentChanges(owner, fleet.Prefix, a.seen)
	if len(changes) > 0 {
		a.fleet.SetDocuments(s.documents.Documents(owner, fleet.Prefix))
	}
	return len(changes) > 0
}

// agentsOf returns the agents of a tenant, or nil if the tenant limit is reached.
func (s *Server) agentsOf(owner string) *tenantAgents {
	s.mu.Lock()
	defer s.mu.Unlock()

	if a := s.tenants[owner]; a != nil {
		return a
	}
	// Tenants with documents are bounded separately, so unknown tenants cannot exclude them.
	if len(s.tenants) >= document.MaxTenants && !s.documents.Configured(owner) {
		return nil
	}

	a := &tenantAgents{fleet.New(), map[fleet.ID]*connection{}, map[string]uint64{}}
	s.tenants[owner] = a
	s.loadDocuments(owner, a)
	return a
}

// pushConfigs sends the documents to connected agents that lack them. An agent whose send fails or
// whose credential has changed is disconnected, and receives them if it can reconnect.
func (s *Server) pushConfigs(ctx context.Context) {
	var group errgroup.Group
	group.SetLimit(maxConcurrentPushes)

	for conn, all := range s.pendingOffers() {
		group.Go(func() error {
			if !s.isStillAuthorized(ctx, conn) {
				return conn.Disconnect()
			}

			for _, offer := range all {
				if err := conn.Send(ctx, offer); err != nil {
					s.log.Debug("failed to send configuration to agent", "instance", fmt.Sprintf("%x", offer.GetInstanceUid()), "error", err)
					return conn.Disconnect()
				}
			}
			return nil
		})
	}

	_ = group.Wait() // errors are logged above
}

// authenticate requires the send role, and returns the tenant and credential of an agent.
func (s *Server) authenticate(ctx context.Context, authorization, requestedTenant string) (string, fleet.Credential, error) {
	if !s.access.RequiresToken() {
		owner, err := s.access.SenderTenant(ctx, authorization, requestedTenant)
		return owner, fleet.Unrestricted(), err
	}

	caller, err := s.access.AuthorizeRequest(ctx, authorization, requestedTenant, auth.Send)
	return caller.Tenant, fleet.Credential{Name: caller.Name, Documents: caller.AgentDocuments}, err
}

// isStillAuthorized reports whether the token of c is as valid as when c was accepted. It may block,
// so s.mu must not be held.
func (s *Server) isStillAuthorized(ctx context.Context, c *connection) bool {
	_, credential, err := s.authenticate(ctx, c.authorization, c.owner)
	return err == nil && credential.Equal(c.credential)
}

// accept authenticates an agent. The content type distinguishes HTTP polling from WebSocket.
func (s *Server) accept(r *http.Request) types.ConnectionResponse {
	authorization := r.Header.Get("Authorization")
	owner, credential, err := s.authenticate(r.Context(), authorization, r.Header.Get(tenant.Header))
	if err != nil {
		return types.ConnectionResponse{
			HTTPStatusCode: runtime.HTTPStatusFromCode(status.Code(err)), HTTPResponseHeader: map[string]string{"WWW-Authenticate": auth.Challenge},
		}
	}

	agents := s.agentsOf(owner)
	if agents == nil {
		return types.ConnectionResponse{HTTPStatusCode: http.StatusTooManyRequests}
	}

	persistent := r.Header.Get("Content-Type") != "application/x-protobuf"
	responded := false
	c := &connection{persistent: persistent, authorization: authorization, owner: owner, credential: credential}
	callbacks := types.ConnectionCallbacks{
		OnConnected: func(_ context.Context, conn types.Connection) { c.Connection = conn },
		OnMessage: func(ctx context.Context, _ types.Connection, m *protobufs.AgentToServer) *protobufs.ServerToAgent {
			if persistent && !s.isStillAuthorized(ctx, c) {
				_ = c.Disconnect() // fails only if the connection is already closed
				return nil
			}

			response := s.receive(agents, c, m)
			isEmpty := response.GetFlags() == 0 && response.GetRemoteConfig() == nil && response.GetErrorResponse() == nil
			if persistent && responded && isEmpty {
				return nil
			}

			responded = true
			return response
		},
	}
	if persistent {
		callbacks.OnConnectionClose = func(types.Connection) { s.disconnect(agents, c) }
	}
	return types.ConnectionResponse{Accept: true, ConnectionCallbacks: callbacks}
}

func (s *Server) receive(a *tenantAgents, conn *connection, m *protobufs.AgentToServer) *protobufs.ServerToAgent {
	s.mu.Lock()
	defer s.mu.Unlock()

	id, response := a.fleet.Receive(m, conn.credential, conn.persistent, s.now())
	switch previous := a.conns[id]; {
	case response.GetErrorResponse() != nil:
	case conn.persistent:
		a.conns[id] = conn
	case previous != nil && !previous.credential.Equal(conn.credential):
		delete(a.conns, id) // it must not receive the documents of the new credential
	}
	return response
}

// disconnect marks the agents on conn as disconnected, unless they have already reconnected.
func (s *Server) disconnect(a *tenantAgents, conn *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for id, current := range a.conns {
		if current == conn {
			delete(a.conns, id)
			a.fleet.Disconnect(id)
		}
	}
}

// List returns up to n agents of a tenant whose instance IDs sort after the given ID.
func (s *Server) List(owner, after string, n int) []*samplingv1.Agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.tenants[owner]; a != nil {
		return a.fleet.List(after, n, s.now())
	}
	return nil
}

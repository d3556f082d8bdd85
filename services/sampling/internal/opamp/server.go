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
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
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
	log      *slog.Logger
	now      func() time.Time
	access   *auth.Authenticator
	listener *trackingListener

	mu    sync.Mutex // guards the fields below
	fleet *fleet.Fleet
	conns map[fleet.ID]types.Connection // open WebSockets
}

// NewServer listens on address. An empty address disables the server.
func NewServer(address string, access *auth.Authenticator, log *slog.Logger, now func() time.Time) (*Server, error) {
	s := &Server{log: log, now: now, access: access, fleet: fleet.New(), conns: map[fleet.ID]types.Connection{}}
	if address == "" {
		return s, nil
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("sampling.opamp: %w", err)
	}
	s.listener = newTrackingListener(l)
	return s, nil
}

// Addr returns the listen address. The server must be enabled.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Run serves agents and pushes configuration changes over their WebSockets until ctx ends.
func (s *Server) Run(ctx context.Context, m *fsm.FSM) error {
	if s.listener == nil {
		return nil
	}
	handle, withConn, err := server.New(nil).Attach(server.Settings{Callbacks: types.Callbacks{OnConnecting: s.accept}})
	if err != nil {
		return fmt.Errorf("serve OpAMP: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc(Path, handle)
	srv := &http.Server{
		Handler: mux, ConnContext: withConn, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: readHeaderTimeout, ReadTimeout: readTimeout, IdleTimeout: idleTimeout,
	}
	var group errgroup.Group
	group.Go(func() error { return srv.Serve(s.access.WrapListener(s.listener)) })
	s.watchDocuments(ctx, m)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if srv.Shutdown(stop) != nil {
		_ = srv.Close() // abort the remaining requests
	}
	s.listener.shutdown()
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve OpAMP: %w", err)
	}
	return nil
}

// watchDocuments pushes the agent documents whenever they change.
func (s *Server) watchDocuments(ctx context.Context, m *fsm.FSM) {
	seen := map[string]uint64{}
	for {
		changes, updated := m.DocumentChanges(fleet.Prefix, seen)
		if len(changes) > 0 {
			s.pushConfigs(ctx, m.Documents(fleet.Prefix))
		}
		select {
		case <-ctx.Done():
			return
		case <-updated:
		}
	}
}

// pushConfigs sends the documents to connected agents that lack them. An agent whose send fails is
// disconnected and receives them when it reconnects.
func (s *Server) pushConfigs(ctx context.Context, documents []*samplingv1.Document) {
	s.mu.Lock()
	s.fleet.SetDocuments(documents)
	offers := map[types.Connection][]*protobufs.ServerToAgent{}
	for id, conn := range s.conns {
		if offer := s.fleet.Offer(id, s.now()); offer != nil {
			offers[conn] = append(offers[conn], offer)
		}
	}
	s.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(maxConcurrentPushes)
	for conn, all := range offers {
		group.Go(func() error {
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

// accept requires the send role. The content type distinguishes HTTP polling from WebSocket.
func (s *Server) accept(r *http.Request) types.ConnectionResponse {
	if _, err := s.access.AuthorizeSender(r.Context(), r.Header.Get("Authorization"), ""); err != nil {
		return types.ConnectionResponse{
			HTTPStatusCode: runtime.HTTPStatusFromCode(status.Code(err)), HTTPResponseHeader: map[string]string{"WWW-Authenticate": auth.Challenge},
		}
	}
	persistent, responded := r.Header.Get("Content-Type") != "application/x-protobuf", false
	callbacks := types.ConnectionCallbacks{
		OnMessage: func(_ context.Context, conn types.Connection, m *protobufs.AgentToServer) *protobufs.ServerToAgent {
			response := s.receive(conn, persistent, m)
			if persistent && responded && response.GetFlags() == 0 && response.GetRemoteConfig() == nil && response.GetErrorResponse() == nil {
				return nil // the response would be empty
			}
			responded = true
			return response
		},
	}
	if persistent {
		callbacks.OnConnectionClose = s.disconnect
	}
	return types.ConnectionResponse{Accept: true, ConnectionCallbacks: callbacks}
}

func (s *Server) receive(conn types.Connection, persistent bool, m *protobufs.AgentToServer) *protobufs.ServerToAgent {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, response := s.fleet.Receive(m, persistent, s.now())
	if persistent && response.GetErrorResponse() == nil {
		s.conns[id] = conn
	}
	return response
}

// disconnect marks the agents on conn as disconnected, unless they have already reconnected.
func (s *Server) disconnect(conn types.Connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, current := range s.conns {
		if current == conn {
			delete(s.conns, id)
			s.fleet.Disconnect(id)
		}
	}
}

// List returns up to n agents whose instance IDs sort after the given ID.
func (s *Server) List(after string, n int) []*samplingv1.Agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fleet.List(after, n, s.now())
}

package sampling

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
	opamp "github.com/open-telemetry/opamp-go/server"
	"github.com/open-telemetry/opamp-go/server/types"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/security/auth"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/fleet"
)

const (
	// Path is the HTTP path of the OpAMP endpoint.
	opampPath       = "/v1/opamp"
	agentsAtOnce    = 16
	agentStopTime   = 2 * time.Second
	agentHeaderTime = 10 * time.Second
	agentBodyTime   = time.Minute
	agentIdleTime   = 2 * time.Minute
)

// Server serves OpAMP over WebSocket and HTTP polling. It is safe for concurrent use.
type agents struct {
	log      *slog.Logger
	now      func() time.Time
	access   *auth.Control
	listener *callers

	mu    sync.Mutex // guards the fields below
	fleet *fleet.Fleet
	lines map[fleet.ID]types.Connection // open WebSockets
}

// NewServer listens on address. An empty address disables the server.
func newAgents(address string, deps Deps) (*agents, error) {
	a := &agents{log: deps.Log, now: deps.Now, access: deps.Access, fleet: fleet.New(), lines: map[fleet.ID]types.Connection{}}
	if address == "" {
		return a, nil
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("sampling.opamp: %w", err)
	}
	a.listener = newCallers(l)
	return a, nil
}

// Close releases the listener of a server that was never run.
func (a *agents) close() error {
	if a.listener == nil {
		return nil
	}
	return a.listener.Close()
}

// Run serves agents and pushes configuration changes over their WebSockets until ctx ends.
func (a *agents) run(ctx context.Context, m *machine) error {
	if a.listener == nil {
		return nil
	}
	handle, withConn, err := opamp.New(nil).Attach(opamp.Settings{Callbacks: types.Callbacks{OnConnecting: a.accept}})
	if err != nil {
		return fmt.Errorf("serve OpAMP: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc(opampPath, handle)
	s := &http.Server{
		Handler: mux, ConnContext: withConn, ErrorLog: slog.NewLogLogger(a.log.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: agentHeaderTime, ReadTimeout: agentBodyTime, IdleTimeout: agentIdleTime,
	}
	var group errgroup.Group
	group.Go(func() error { return s.Serve(a.access.Secure(a.listener)) })
	a.follow(ctx, m)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), agentStopTime)
	defer cancel()
	if s.Shutdown(stop) != nil {
		_ = s.Close() // abort the remaining requests
	}
	a.listener.end()
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve OpAMP: %w", err)
	}
	return nil
}

// watchDocuments pushes the agent documents whenever they change.
func (a *agents) follow(ctx context.Context, m *machine) {
	seen := map[string]uint64{}
	for {
		changes, news := m.changes(fleet.Prefix, seen)
		if len(changes) > 0 {
			a.offer(ctx, m.documentsOf(fleet.Prefix))
		}
		select {
		case <-ctx.Done():
			return
		case <-news:
		}
	}
}

// pushConfigs sends the documents to connected agents that lack them. An agent whose send fails is
// disconnected and receives them when it reconnects.
func (a *agents) offer(ctx context.Context, documents []*samplingv1.Document) {
	a.mu.Lock()
	a.fleet.SetDocuments(documents)
	offers := map[types.Connection][]*protobufs.ServerToAgent{}
	for id, line := range a.lines {
		if offer := a.fleet.Offer(id, a.now()); offer != nil {
			offers[line] = append(offers[line], offer)
		}
	}
	a.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(agentsAtOnce)
	for line, all := range offers {
		group.Go(func() error {
			for _, offer := range all {
				if err := line.Send(ctx, offer); err != nil {
					a.log.Debug("failed to send configuration to agent", "instance", fmt.Sprintf("%x", offer.GetInstanceUid()), "error", err)
					return line.Disconnect()
				}
			}
			return nil
		})
	}
	_ = group.Wait() // errors are logged above
}

// accept requires the send role. The content type distinguishes HTTP polling from WebSocket.
func (a *agents) accept(r *http.Request) types.ConnectionResponse {
	if _, err := a.access.Sender(r.Context(), r.Header.Get("Authorization"), ""); err != nil {
		return types.ConnectionResponse{
			HTTPStatusCode: runtime.HTTPStatusFromCode(status.Code(err)), HTTPResponseHeader: map[string]string{"WWW-Authenticate": auth.Challenge},
		}
	}
	held, greeted := r.Header.Get("Content-Type") != "application/x-protobuf", false
	callbacks := types.ConnectionCallbacks{
		OnMessage: func(_ context.Context, line types.Connection, m *protobufs.AgentToServer) *protobufs.ServerToAgent {
			answer := a.receive(line, held, m)
			if held && greeted && answer.GetFlags() == 0 && answer.GetRemoteConfig() == nil && answer.GetErrorResponse() == nil {
				return nil // the response would be empty
			}
			greeted = true
			return answer
		},
	}
	if held {
		callbacks.OnConnectionClose = a.leave
	}
	return types.ConnectionResponse{Accept: true, ConnectionCallbacks: callbacks}
}

func (a *agents) receive(line types.Connection, held bool, m *protobufs.AgentToServer) *protobufs.ServerToAgent {
	a.mu.Lock()
	defer a.mu.Unlock()
	id, answer := a.fleet.Receive(m, held, a.now())
	if held && answer.GetErrorResponse() == nil {
		a.lines[id] = line
	}
	return answer
}

// disconnect marks the agents on conn as disconnected, unless they have already reconnected.
func (a *agents) leave(line types.Connection) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, of := range a.lines {
		if of == line {
			delete(a.lines, id)
			a.fleet.Disconnect(id)
		}
	}
}

// List returns up to n agents whose instance IDs sort after the given ID.
func (a *agents) list(after string, n int) []*samplingv1.Agent {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.fleet.List(after, n, a.now())
}

// Documents returns the current version of each document with the name prefix, including content.
func (m *machine) documentsOf(prefix string) []*samplingv1.Document {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.documents.Changes(prefix, map[string]uint64{})
}

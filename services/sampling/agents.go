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
	opampPath       = "/v1/opamp"
	agentsAtOnce    = 16 // that are written to
	agentStopTime   = 2 * time.Second
	agentHeaderTime = 10 * time.Second
	agentBodyTime   = time.Minute
	agentIdleTime   = 2 * time.Minute
)

// agents serves OpAMP. An agent may talk to any voter; what it was told is known there only.
type agents struct {
	log      *slog.Logger
	now      func() time.Time
	access   *auth.Control
	listener *callers

	mu    sync.Mutex // guards all below
	fleet *fleet.Fleet
	lines map[fleet.ID]types.Connection // open WebSockets
}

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

// close is for one that is never run.
func (a *agents) close() error {
	if a.listener == nil {
		return nil
	}
	return a.listener.Close()
}

// run answers agents, and tells those that hold a WebSocket what is new for them, until ctx ends.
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
		_ = s.Close() // ends the requests that were too slow
	}
	a.listener.end()
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve OpAMP: %w", err)
	}
	return nil
}

// follow keeps what is offered as the documents are.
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

// offer sends the documents to who is on the line and has not got them. Who does not take them is cut off, and gets them
// when it comes back.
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
					a.log.Debug("agent not told", "instance", fmt.Sprintf("%x", offer.GetInstanceUid()), "error", err)
					return line.Disconnect()
				}
			}
			return nil
		})
	}
	_ = group.Wait() // told
}

// accept takes the connections of those who may send. One that polls over HTTP says so by its content type.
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
				return nil // there is nothing to say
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

// leave forgets the connection of agents, unless they have come back over another.
func (a *agents) leave(line types.Connection) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, of := range a.lines {
		if of == line {
			delete(a.lines, id)
			a.fleet.Leave(id)
		}
	}
}

func (a *agents) list(after string, n int) []*samplingv1.Agent {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.fleet.List(after, n, a.now())
}

// documentsOf gives the current documents whose names begin with prefix, with their texts.
func (m *machine) documentsOf(prefix string) []*samplingv1.Document {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.documents.Changes(prefix, map[string]uint64{})
}

// Package loop runs the alert loop of each tenant on the stored telemetry, and serves its updates to the diagnosis service.
//
// The metric store is the only queue. A loop reads each window once, when the watermark has passed it and its reader has
// asked. Rows that are stored after their window was read count in a later window. A checkpoint precedes each update in
// which an alert changes, so an alert keeps its ID across a crash or a failover.
package loop

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// minReaderFormat is the first format whose diagnosis service can decode the updates.
const minReaderFormat = 11

// Checkpoints stores the state of each tenant durably.
type Checkpoints interface {
	LoopCheckpoint(tenant string) ([]byte, error)
	SaveLoopCheckpoint(tenant string, state []byte) error
}

// Deps holds the dependencies of a Server.
type Deps struct {
	Log         *slog.Logger
	Meter       metric.Meter
	Now         func() time.Time
	Store       *metricstore.Store
	Checkpoints Checkpoints
	Watermarks  func() watermark.Watermarks
	// Events may be nil.
	Events EventsClient
}

// Server implements AlertEvidenceService. It is safe for concurrent use, and starts no goroutine.
type Server struct {
	evidencev1.UnimplementedAlertEvidenceServiceServer
	deps    Deps
	started time.Time

	judged, truncated metric.Int64Counter
	definitions       definitionCache

	mu      sync.Mutex // guards tenants
	tenants map[string]*tenantLoop
}

// NewServer returns a Server. It reads the checkpoint of a tenant when that is first needed.
func NewServer(deps Deps) *Server {
	instruments := instrument.NewSet(deps.Meter, "triflow.anomaly.")

	return &Server{
		deps: deps, started: deps.Now(), tenants: map[string]*tenantLoop{},
		judged:    instruments.Counter("windows.judged", "{window}", "Windows with telemetry that detection has judged."),
		truncated: instruments.Counter("reads.truncated", "{read}", "Reads of metric points in which detection has reached its limit of series."),
	}
}

func (s *Server) loopOf(name string) *tenantLoop {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.tenants[name] == nil {
		s.tenants[name] = &tenantLoop{Server: s, name: name}
	}

	return s.tenants[name]
}

// NoteStored must follow each stored request. It does not wait for a loop.
func (s *Server) NoteStored(tenant string, in *anomalyv1.AddIncrementsRequest) {
	if len(in.GetSummaries()) > 0 {
		s.loopOf(tenant).arrivals.note(in, s.deps.Now().UnixMilli())
	}
}

// NoteDeleted must follow the deletion of the summaries of a tenant. It waits for the loop of that tenant.
func (s *Server) NoteDeleted(tenant string) error { return s.loopOf(tenant).redact() }

// ListLoops implements AlertEvidenceService.
func (s *Server) ListLoops(_ context.Context, in *evidencev1.ListLoopsRequest) (*evidencev1.ListLoopsResponse, error) {
	out := &evidencev1.ListLoopsResponse{}

	all := s.readProgress(in.GetInputEnded())
	for _, name := range slices.Sorted(maps.Keys(all)) {
		l := s.loopOf(name)
		out.Loops = append(out.Loops, l.position(all[name]))

		if err := l.releaseIfIdle(); err != nil {
			s.deps.Log.Error("failed to release the state of an idle tenant", "tenant", name, "error", err)
		}
	}

	return out, nil
}

// ReadAlerts implements AlertEvidenceService.
func (s *Server) ReadAlerts(ctx context.Context, in *evidencev1.ReadAlertsRequest) (*evidencev1.ReadAlertsResponse, error) {
	if in.GetFormat() < minReaderFormat {
		return nil, status.Error(codes.FailedPrecondition, "upgrade the diagnosis service; alerts wait until then, because its version cannot read them")
	}

	name := tenant.FromContext(ctx)
	l, p := s.loopOf(name), s.readProgress(in.GetInputEnded())[name]

	updates, err := l.read(ctx, in, p)
	if err != nil {
		if _, isStatus := status.FromError(err); !isStatus {
			err = status.Error(codes.Unavailable, err.Error())
		}

		return nil, err
	}

	return &evidencev1.ReadAlertsResponse{Updates: updates, Position: l.position(p)}, nil
}

// Close stores the state of all loops. The stores must still be open.
func (s *Server) Close() (err error) {
	s.mu.Lock()
	loops := slices.Collect(maps.Values(s.tenants))
	s.mu.Unlock()

	for _, l := range loops {
		err = errors.Join(err, l.close())
	}

	return err
}

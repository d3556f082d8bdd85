// Package api implements the LogsService gRPC API.
package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/tenant"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/tracelogs"
)

const (
	defaultPage = 100
	maxPage     = 1000
	maxContains = 1024
	maxService  = 1024
	maxAttrs    = 10
)

// Tenant provides concurrent access to the logs of one tenant.
type Tenant interface {
	Records() logstore.Reader
	ResolveTemplates(q *logstore.Query)
	SetTemplates(records ...*logsv1.LogRecord)
	ListTemplates(keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate
	LookupTemplates(ids []drain.ID, keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate
	Ledger() logstore.Ledger
	Delete(ctx context.Context) (records int, err error)
	DeleteAnomalies(ctx context.Context) error
}

// Lookup returns the logs of a tenant, or nil if it has sent none.
type Lookup func(ctx context.Context, name string) (Tenant, error)

type server struct {
	logsv1.UnimplementedLogsServiceServer
	tenants   Lookup
	scanLimit int
	traceLogs tracelogs.Finder
	// miningSlots is the semaphore of ListSequences.
	miningSlots chan struct{}
}

// NewServer returns a LogsService that scans about scanLimit records at most per search page.
func NewServer(tenants Lookup, scanLimit int, traceLogs tracelogs.Finder) logsv1.LogsServiceServer {
	return &server{tenants: tenants, scanLimit: scanLimit, traceLogs: traceLogs, miningSlots: make(chan struct{}, maxMiningCalls)}
}

// lookup returns the logs of the caller's tenant. It returns nil if there are none, or with a gRPC
// status error.
func (srv *server) lookup(ctx context.Context) (Tenant, error) {
	t, err := srv.tenants(ctx, tenant.FromContext(ctx))
	if err != nil {
		return nil, toStatus(err)
	}
	return t, nil
}

func (srv *server) GetLedger(ctx context.Context, _ *logsv1.GetLedgerRequest) (*logsv1.GetLedgerResponse, error) {
	t, err := srv.lookup(ctx)
	if t == nil {
		return &logsv1.GetLedgerResponse{}, err
	}

	l := t.Ledger()
	return &logsv1.GetLedgerResponse{Received: l.Received, Stored: l.Stored, Discarded: l.Discarded, Uncounted: l.Uncounted}, nil
}

// toStatus maps a store error to a gRPC status.
func toStatus(err error) error {
	var corruption *blockstore.CorruptionError
	switch {
	case errors.Is(err, logstore.ErrClosed):
		return rpc.Unavailable(time.Second, "logs service is shutting down")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return status.FromContextError(err).Err()
	case errors.Is(err, logstore.ErrUnavailable):
		return rpc.Unavailable(time.Second, err.Error())
	case errors.Is(err, logstore.ErrNotFound):
		return status.Error(codes.NotFound, "log record not found")
	case errors.As(err, &corruption):
		return status.Error(codes.DataLoss, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}

func checkLength(s string, limit int) error {
	if len(s) > limit {
		return fmt.Errorf("must be at most %d bytes, got %d", limit, len(s))
	}
	return nil
}

func checkSeverity(n int32) error {
	if !logstore.ValidSeverity(n) {
		return fmt.Errorf("must be between 0 and %d, got %d", logstore.MaxSeverity, n)
	}
	return nil
}

// parseTime validates and converts a timestamp. It returns the zero time for nil.
func parseTime(t *timestamppb.Timestamp) (time.Time, error) {
	if t == nil {
		return time.Time{}, nil
	}
	if err := t.CheckValid(); err != nil {
		return time.Time{}, fmt.Errorf("must be between years 1 and 9999, got %d s %d ns", t.GetSeconds(), t.GetNanos())
	}
	return t.AsTime(), nil
}

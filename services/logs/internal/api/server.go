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

type server struct {
	logsv1.UnimplementedLogsServiceServer
	lookup    func(name string) (Tenant, bool)
	scanLimit int
	traceLogs tracelogs.Finder
	// miningSlots is the semaphore of ListSequences.
	miningSlots chan struct{}
}

// NewServer returns a LogsService that scans about scanLimit records at most per search page. lookup
// returns false for a tenant that has sent no logs.
func NewServer(lookup func(name string) (Tenant, bool), scanLimit int, traceLogs tracelogs.Finder) logsv1.LogsServiceServer {
	return &server{lookup: lookup, scanLimit: scanLimit, traceLogs: traceLogs, miningSlots: make(chan struct{}, maxMiningCalls)}
}

func (srv *server) GetLedger(ctx context.Context, _ *logsv1.GetLedgerRequest) (*logsv1.GetLedgerResponse, error) {
	t, ok := srv.lookup(tenant.FromContext(ctx))
	if !ok {
		return &logsv1.GetLedgerResponse{}, nil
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

package assembly

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const reportTimeout = 5 * time.Second

// UpdatesClient is the part of SeriesEvidenceService that receives reports.
type UpdatesClient interface {
	ReportStoredTraces(context.Context, *evidencev1.ReportStoredTracesRequest, ...grpc.CallOption) (*evidencev1.ReportStoredTracesResponse, error)
}

// notifyingStore is a trace store that tracks its commits. A crash loses the ranges that were not reported
// yet. It is safe for concurrent use.
type notifyingStore struct {
	tracestore.Store
	client UpdatesClient

	mu       sync.Mutex // guards the fields below
	revision uint64
	pending  map[string]updates.Log // by tenant
}

// newNotifyingStore wraps a store. If client is nil, nothing is reported.
func newNotifyingStore(store tracestore.Store, client UpdatesClient) *notifyingStore {
	return &notifyingStore{Store: store, client: client, pending: map[string]updates.Log{}}
}

// Commit implements tracestore.Store.
func (s *notifyingStore) Commit(ctx context.Context, c *tracestore.Commit) error {
	if err := s.Store.Commit(ctx, c); err != nil || s.client == nil {
		return err
	}

	byTenant := map[string]updates.Windows{}
	for _, f := range c.Fragments {
		addWindow(byTenant, f.Summary.Tenant, f.Summary.Start(), c.Time)
	}

	s.addPending(byTenant)
	return nil
}

// noteDropped tracks a trace that has been added to the reservoir. Diagnosis reads those together with the stored ones.
func (s *notifyingStore) noteDropped(tenant string, start, now time.Time) {
	if s.client == nil {
		return
	}

	byTenant := map[string]updates.Windows{}
	addWindow(byTenant, tenant, start, now)
	s.addPending(byTenant)
}

func addWindow(byTenant map[string]updates.Windows, tenant string, start, now time.Time) {
	if byTenant[tenant] == nil {
		byTenant[tenant] = updates.Windows{}
	}

	// Diagnosis truncates times to milliseconds. Span metrics also ignore implausible times.
	if start = start.Truncate(time.Millisecond); start.Unix() > 0 && start.Sub(now) <= eventtime.MaxSkew {
		byTenant[tenant][eventtime.WindowEnd(uint64(start.UnixNano()))] = true
	}
}

func (s *notifyingStore) addPending(byTenant map[string]updates.Windows) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.revision++
	for name, windows := range byTenant {
		s.pending[name] = s.pending[name].With(s.revision, windows.Ranges()...)
	}
}

// Report sends the pending ranges. After an error, the next call sends the remaining ones.
func (s *notifyingStore) Report(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	s.mu.Lock()
	pending, revision := maps.Clone(s.pending), s.revision
	s.mu.Unlock()

	for name, log := range pending {
		req := new(evidencev1.ReportStoredTracesRequest)
		for _, e := range log {
			req.Ranges = append(req.Ranges, &evidencev1.Range{Start: e.Start, End: e.End})
		}
		if _, err := s.client.ReportStoredTraces(tenant.NewContext(ctx, name), req); err != nil {
			return fmt.Errorf("report stored traces: %w", err)
		}
		s.acknowledge(name, revision)
	}
	return nil
}

func (s *notifyingStore) acknowledge(name string, revision uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var remaining []updates.Entry
	for _, e := range s.pending[name] {
		if e.Revision > revision {
			remaining = append(remaining, e)
		}
	}

	if len(remaining) == 0 {
		delete(s.pending, name)
		return
	}

	s.pending[name] = remaining
}

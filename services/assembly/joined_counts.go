package assembly

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/storage/groupby"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// Aggregate runs Store.Aggregate on all replicas. A split trace counts once per replica.
func (s *Querier) aggregate(ctx context.Context, q Query, by Grouping) (table *groupby.Table, err error) {
	others, err := ask(ctx, s.peers, patience, func() (err error) {
		table, err = s.local.Store.Aggregate(ctx, q, by)
		return err
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*tallied, error) {
		resp, err := c.TallyTraces(ctx, &assemblyv1.TallyTracesRequest{Traces: aggregateRequest(&by, &q)})
		if err != nil {
			return nil, err
		}
		return parseTable(resp)
	})
	for _, o := range others {
		table.Merge(o.Table)
	}
	return table, err
}

// aggregateRequest converts an aggregation to its protobuf form.
func aggregateRequest(g *Grouping, q *Query) *assemblyv1.AggregateTracesRequest {
	req := &assemblyv1.AggregateTracesRequest{Traces: searchRequest(q), Step: durationpb.New(g.Step)}
	if g.Traces {
		req.Unit = assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES
	}
	for _, k := range g.Keys {
		req.GroupBy = append(req.GroupBy, k.String())
	}
	return req
}

// peerTable is the aggregation result of one peer.
type tallied struct {
	node string
	*groupby.Table
}

// GetNode implements fanout.Response.
func (t *tallied) GetNode() string { return t.node }

func parseTable(resp *assemblyv1.TallyTracesResponse) (*tallied, error) {
	t := &tallied{resp.GetNode(), groupby.New(maxTallied)}
	for _, m := range resp.GetGroups() {
		g, err := parseGroup(m)
		if err != nil {
			return nil, err
		}
		t.Join(groupby.Row{Key: string(m.GetKey()), Group: g})
	}
	other, err := parseGroup(resp.GetOther())
	if err != nil {
		return nil, err
	}
	t.JoinOther(other)
	return t, nil
}

func parseGroup(m *assemblyv1.TallyGroup) (*groupby.Group, error) {
	g := &groupby.Group{Kept: m.GetKept(), Count: m.GetCount(), Failed: m.GetFailed(), Max: m.GetMax()}
	at := 0
	for i, more := range m.GetBuckets() {
		if at += int(more); i >= len(m.GetWeights()) || !g.Weigh(at, m.GetWeights()[i]) {
			return nil, errors.New("invalid histogram bucket in aggregate group")
		}
	}
	return g, nil
}

// EncodeGroup converts an aggregate group for a peer response.
func tallyGroup(key string, g *groupby.Group) *assemblyv1.TallyGroup {
	m := &assemblyv1.TallyGroup{Key: []byte(key), Kept: g.Kept, Count: g.Count, Failed: g.Failed, Max: g.Max}
	before := 0
	for at, weight := range g.Durations() {
		m.Buckets, m.Weights, before = append(m.Buckets, uint32(at-before)), append(m.Weights, weight), at
	}
	return m
}

// Stats returns the RED statistics of all replicas over a window, including the operations of
// service if it is not empty.
func (s *Querier) figures(ctx context.Context, window red.Span, service string) (all red.Reading, err error) {
	others, err := ask(ctx, s.peers, patience, func() error {
		all = s.local.SpanMetrics.figuresHere(window, service)
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*read, error) {
		resp, err := c.ReadFigures(ctx, &assemblyv1.ReadFiguresRequest{Window: durationpb.New(window.Length()), Service: service})
		if err != nil {
			return nil, err
		}
		return parseFigures(resp)
	})
	for _, o := range others {
		all.Merge(o.Reading)
	}
	return all, err
}

// Stats returns the RED statistics over a window, including the operations of service.
func (s *Recorder) figuresHere(window red.Span, service string) red.Reading {
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	return s.book.Over(window, service)
}

// peerStats holds the RED statistics of one peer.
type read struct {
	node    string
	partial bool // the peer started during the step
	red.Reading
}

// GetNode implements fanout.Response.
func (r *read) GetNode() string { return r.node }

func parseFigures(resp *assemblyv1.ReadFiguresResponse) (*read, error) {
	r, sound := &read{node: resp.GetNode(), partial: resp.GetPartial()}, true
	of := func(m *assemblyv1.NamedFigures) red.Figures {
		all, ok := red.SketchOf(m.GetFirstBucket(), m.GetBuckets())
		own, too := red.SketchOf(m.GetFirstOwnBucket(), m.GetOwnBuckets())
		sound = sound && ok && too
		return red.Figures{
			Requests: m.GetRequests(), Errors: m.GetErrors(), Asynchronous: m.GetAsynchronous(), Duration: all,
			Done: m.GetDone(), OwnErrors: m.GetOwnErrors(), Roots: m.GetRoots(), Self: own,
			Load: red.Load{Mean: m.GetMeanConcurrency(), Peak: m.GetPeakConcurrency(), Utilisation: m.GetUtilisation()},
		}
	}
	for _, m := range resp.GetServices() {
		r.Nodes = append(r.Nodes, red.NodeFigures{Name: m.GetName(), Kind: redKind(m.GetKind()), Last: m.GetLast(), Figures: of(m)})
	}
	for _, m := range resp.GetOperations() {
		r.Operations = append(r.Operations, red.OperationFigures{Name: m.GetName(), WaitsByDesign: m.GetWaitsByDesign(), Figures: of(m)})
	}
	for _, m := range resp.GetEdges() {
		r.Edges = append(r.Edges, red.EdgeFigures{Edge: red.Edge{Client: m.GetClient(), Server: m.GetName()}, Figures: of(m)})
	}
	if !sound {
		return nil, errors.New("invalid histogram bucket in RED statistics")
	}
	return r, nil
}

// EncodeStats converts RED statistics for a peer response.
func namedFigures(name string, f *red.Figures) *assemblyv1.NamedFigures {
	m := &assemblyv1.NamedFigures{
		Name: name, Requests: f.Requests, Errors: f.Errors, Asynchronous: f.Asynchronous, Done: f.Done, OwnErrors: f.OwnErrors, Roots: f.Roots,
		MeanConcurrency: f.Load.Mean, PeakConcurrency: f.Load.Peak, Utilisation: f.Load.Utilisation,
	}
	m.FirstBucket, m.Buckets = f.Duration.Buckets()
	m.FirstOwnBucket, m.OwnBuckets = f.Self.Buckets()
	return m
}

// Counts sums the ledgers and data quality counts of all replicas.
func (s *Querier) counts(ctx context.Context) (*assemblyv1.GetLedgerResponse, *assemblyv1.ListQualityResponse, error) {
	ledger, quality := new(assemblyv1.GetLedgerResponse), new(assemblyv1.ListQualityResponse)
	others, err := ask(ctx, s.peers, patience, func() error {
		ledger, quality = s.local.Ledger(), s.local.Quality()
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.ReadCountsResponse, error) {
		return c.ReadCounts(ctx, new(assemblyv1.ReadCountsRequest))
	})
	for _, o := range others {
		addLedger(ledger, o.GetLedger())
		quality.Services = append(quality.Services, o.GetQuality().GetServices()...)
	}
	if len(others) > 0 {
		quality.Services = addQualities(quality.GetServices())
	}
	return ledger, quality, err
}

func addLedger(to, l *assemblyv1.GetLedgerResponse) {
	to.Received += l.GetReceived()
	to.Kept += l.GetKept()
	to.Duplicates += l.GetDuplicates()
	to.Pending += l.GetPending()
	to.TracesKept += l.GetTracesKept()
	to.TracesDropped += l.GetTracesDropped()
	to.TracesOpen += l.GetTracesOpen()
	to.ConflictingCopies += l.GetConflictingCopies()
	to.Forwarded += l.GetForwarded()
	dropped := make(map[string]uint64)
	for _, d := range slices.Concat(to.GetDropped(), l.GetDropped()) {
		dropped[d.GetReason()] += d.GetSpans()
	}
	to.Dropped = droppedCounts(dropped)
}

// DroppedCounts converts drop counts to their protobuf form, sorted by reason.
func droppedCounts(dropped map[string]uint64) (all []*assemblyv1.DroppedCount) {
	for _, reason := range slices.Sorted(maps.Keys(dropped)) {
		all = append(all, &assemblyv1.DroppedCount{Reason: reason, Spans: dropped[reason]})
	}
	return all
}

// sumQuality merges the counts of each service and sorts them by name.
func addQualities(all []*assemblyv1.TraceQuality) (sums []*assemblyv1.TraceQuality) {
	slices.SortStableFunc(all, func(a, b *assemblyv1.TraceQuality) int { return strings.Compare(a.GetService(), b.GetService()) })
	for _, q := range all {
		if n := len(sums); n == 0 || sums[n-1].GetService() != q.GetService() {
			sums = append(sums, q)
			continue
		}
		sum := sums[len(sums)-1]
		sum.Traces += q.GetTraces()
		sum.Incomplete += q.GetIncomplete()
		sum.Inconsistent += q.GetInconsistent()
	}
	return sums[:min(len(sums), maxQualities)]
}

// Faults returns one page of the control-flow faults of all replicas.
func (s *Querier) faults(ctx context.Context, q control.Query) (page []*assemblyv1.ControlFault, next string, err error) {
	if s.peers == nil {
		return s.local.FaultRegistry.List(q)
	}
	var boards [][]*assemblyv1.ControlFault
	others, err := ask(ctx, s.peers, patience, func() error {
		here, err := s.local.faultsHere()
		boards = append(boards, here)
		return err
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.ReadFaultsResponse, error) {
		return c.ReadFaults(ctx, new(assemblyv1.ReadFaultsRequest))
	})
	if err != nil {
		return nil, "", err
	}
	for _, o := range others {
		boards = append(boards, o.GetFaults())
	}
	return control.Join(boards...).List(q)
}

// Faults returns all control-flow faults of this replica.
func (s *Local) faultsHere() ([]*assemblyv1.ControlFault, error) {
	all, _, err := s.FaultRegistry.List(control.Query{Limit: maxFaults})
	return all, err
}

// DeleteTenant deletes a tenant's spans on all replicas and returns the sum of affected traces. If
// peers are unreachable, it returns fanout.ErrUnreachable and does not undo the other deletions.
func (s *Querier) delete(ctx context.Context, tenant string) (traces uint64, err error) {
	ctx, lacks := withMissing(ctx)
	others, err := ask(ctx, s.peers, deletePatience, func() error {
		n, err := s.local.Store.Delete(ctx, s.local.Now(), tenant)
		traces = uint64(n)
		return err
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.DeleteSpansResponse, error) {
		return c.DeleteSpans(ctx, &assemblyv1.DeleteSpansRequest{Tenant: tenant})
	})
	for _, o := range others {
		traces += o.GetTraces()
	}
	if err == nil && lacks.any() {
		err = fmt.Errorf("%w: %s; deleted %d traces on the other replicas, retry to delete the rest", errAway, lacks, traces)
	}
	return traces, err
}

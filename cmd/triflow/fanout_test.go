package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/gateway/fanout"
	values "github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/rpc"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion"
)

type fakeClock struct{ ns atomic.Int64 }

func (c *fakeClock) now() time.Time { return time.Unix(0, c.ns.Load()) }

// discardConsumer acknowledges every batch immediately.
type discardConsumer struct{}

func (discardConsumer) Push(_ context.Context, b handoff.Batch) error { b.Done(); return nil }

// instance is an ingestion service that runs until the test ends.
type instance struct {
	conn grpc.ClientConnInterface
	url  string
}

func startInstance(t *testing.T, clock *fakeClock) instance {
	t.Helper()

	cfg := values.Defaults[ingestion.Config]()
	cfg.GRPC, cfg.HTTP, cfg.Durability = "127.0.0.1:0", "127.0.0.1:0", "none"
	log := slog.New(slog.DiscardHandler)
	s, err := ingestion.New(cfg, ingestion.Deps{
		Log: log, Meter: noop.Meter{}, Now: clock.now, Rand: rand.Float64, Dir: t.TempDir(), Traces: discardConsumer{}, Logs: discardConsumer{}, Metrics: discardConsumer{},
	})
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		cancel()
		require.NoError(t, <-done)
	})

	interceptors, err := rpc.NewInterceptors(log, noop.Meter{}, time.Minute)
	require.NoError(t, err)

	local := rpc.NewLocal(interceptors, time.Minute)
	s.Register(local)
	_, at := s.Addrs()
	return instance{local.Conn(), "http://" + at.String()}
}

// send posts OTLP/JSON for a tenant and ignores the response status.
func (i instance) send(t *testing.T, path, tenant, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, i.url+path, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("X-Scope-OrgID", tenant)
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
}

// randomRequest returns spans (some invalid), log records or a malformed body.
func randomRequest(rng *rand.Rand, now time.Time) (path, tenant, body string) {
	tenant = []string{"acme", "default", "shop"}[rng.IntN(3)]
	if rng.IntN(10) == 0 {
		return "/v1/traces", tenant, "{"
	}

	resource := fmt.Sprintf(`"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"service-%d"}}]}`, rng.IntN(12))
	var items []string
	for range 1 + rng.IntN(5) {
		at := now.Add(-time.Duration(rng.IntN(3000)) * time.Millisecond).UnixNano()
		span := fmt.Sprintf(`{"traceId":"%032x","spanId":"%016x","name":"work","startTimeUnixNano":"%d","endTimeUnixNano":"%d"}`, rng.Uint64()|1, rng.Uint64()|1, at, at)
		if rng.IntN(6) == 0 {
			span = strings.Replace(span, `"spanId":"`, `"spanId":"00`, 1)
		}

		items = append(items, span)
	}
	if rng.IntN(3) == 0 {
		record := fmt.Sprintf(`{"timeUnixNano":"%d","body":{"stringValue":"done"}}`, now.UnixNano())
		return "/v1/logs", tenant, `{"resourceLogs":[{` + resource + `,"scopeLogs":[{"logRecords":[` + record + `]}]}]}`
	}
	return "/v1/traces", tenant, `{"resourceSpans":[{` + resource + `,"scopeSpans":[{"spans":[` + strings.Join(items, ",") + `]}]}]}`
}

// Each request goes to one of three instances and to a reference instance. The merged responses of
// the three must equal those of the reference.
func TestMergedInstancesMatchSingleInstance(t *testing.T) {
	clock := &fakeClock{}
	clock.ns.Store(time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	one := startInstance(t, clock)
	parts := map[string]instance{"a": startInstance(t, clock), "b": startInstance(t, clock), "c": startInstance(t, clock)}
	conn := fanout.New(one.conn, func() []string { return []string{"a", "b", "c"} }, func(address string) (grpc.ClientConnInterface, func() error, error) {
		return parts[address].conn, func() error { return nil }, nil
	})
	defer func() { require.NoError(t, conn.Close()) }()

	reference, merged := ingestionv1.NewIngestionServiceClient(one.conn), ingestionv1.NewIngestionServiceClient(conn)
	compareTenants(t, reference, merged) // starts the rate windows of all instances together

	rng := rand.New(rand.NewPCG(1, 2))
	var listed []*ingestionv1.Sender
	var token string
	for range 6 {
		for range 40 {
			clock.ns.Add(int64(10 * time.Millisecond))
			path, tenant, body := randomRequest(rng, clock.now())
			one.send(t, path, tenant, body)
			parts[string(rune('a'+rng.IntN(3)))].send(t, path, tenant, body)
		}
		compareCounts(t, reference, merged)
		compareTenants(t, reference, merged)
		compareLists(t, reference, merged, int32(1+rng.IntN(30)))

		page, err := merged.ListSenders(t.Context(), &ingestionv1.ListSendersRequest{PageSize: 2, PageToken: token})
		require.NoError(t, err)

		listed, token = append(listed, page.GetSenders()...), page.GetNextPageToken()
		require.NotEmpty(t, token)
	}

	rest, err := merged.ListSenders(t.Context(), &ingestionv1.ListSendersRequest{PageSize: 1000, PageToken: token})
	require.NoError(t, err)
	require.Empty(t, rest.GetNextPageToken())
	all, err := reference.ListSenders(t.Context(), &ingestionv1.ListSendersRequest{PageSize: 1000})
	require.NoError(t, err)
	require.ElementsMatch(t, names(all.GetSenders()), names(append(listed, rest.GetSenders()...)), "paging during ingestion must return each sender once")
}

func names(rows []*ingestionv1.Sender) (all []string) {
	for _, s := range rows {
		all = append(all, fmt.Sprint(s.GetSignal(), s.GetTenant(), s.GetService(), s.GetSdk()))
	}
	return all
}

func compareCounts(t *testing.T, reference, merged ingestionv1.IngestionServiceClient) {
	t.Helper()
	var want, got *ingestionv1.GetLedgerResponse
	require.Eventually(t, func() bool {
		var err error
		want, err = reference.GetLedger(t.Context(), &ingestionv1.GetLedgerRequest{})
		require.NoError(t, err)
		got, err = merged.GetLedger(t.Context(), &ingestionv1.GetLedgerRequest{})
		require.NoError(t, err)

		for _, c := range []ingestionv1.IngestionServiceClient{reference, merged} { // wait for all tenants
			all, err := c.ListDestinations(t.Context(), &ingestionv1.ListDestinationsRequest{})
			require.NoError(t, err)
			if slices.ContainsFunc(all.GetDestinations(), func(d *ingestionv1.Destination) bool { return d.GetBacklogItems() > 0 }) {
				return false
			}
		}
		return !slices.ContainsFunc(append(want.GetSignals(), got.GetSignals()...), func(s *ingestionv1.SignalLedger) bool { return s.GetDone() < s.GetAccepted() })
	}, time.Minute, 5*time.Millisecond)
	require.EqualValues(t, 3, got.GetCoverage().GetInstances())
	require.Empty(t, got.GetCoverage().GetUnreachable())

	for _, s := range append(want.GetSignals(), got.GetSignals()...) {
		s.WalBytes = 0 // each WAL has its own header
	}
	requireEqualResponses(t, want, got)

	// A batch is counted in the data flow after Push returns, which can be after its acknowledgment.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		flow, err := reference.GetDataFlow(t.Context(), &ingestionv1.GetDataFlowRequest{})
		require.NoError(c, err)
		flows, err := merged.GetDataFlow(t.Context(), &ingestionv1.GetDataFlowRequest{})
		require.NoError(c, err)

		for _, f := range []*ingestionv1.GetDataFlowResponse{flow, flows} {
			for _, e := range f.GetEdges() {
				e.ItemsPerSecond, e.BytesPerSecond = 0, 0 // instances start measuring at different times
			}
			slices.SortFunc(f.GetNodes(), func(a, b *ingestionv1.FlowNode) int { return cmp.Compare(a.GetId(), b.GetId()) })
			slices.SortFunc(f.GetEdges(), func(a, b *ingestionv1.FlowEdge) int { return cmp.Compare(a.GetFrom()+a.GetTo(), b.GetFrom()+b.GetTo()) })
		}
		requireEqualResponses(c, flow, flows)
	}, time.Minute, 5*time.Millisecond)

	to, err := reference.ListDestinations(t.Context(), &ingestionv1.ListDestinationsRequest{})
	require.NoError(t, err)
	all, err := merged.ListDestinations(t.Context(), &ingestionv1.ListDestinationsRequest{})
	require.NoError(t, err)
	requireEqualResponses(t, to, all)
}

func compareTenants(t *testing.T, reference, merged ingestionv1.IngestionServiceClient) {
	t.Helper()
	want, err := reference.ListTenants(t.Context(), &ingestionv1.ListTenantsRequest{AllTenants: true})
	require.NoError(t, err)
	got, err := merged.ListTenants(t.Context(), &ingestionv1.ListTenantsRequest{AllTenants: true})
	require.NoError(t, err)

	for _, row := range append(want.GetTenants(), got.GetTenants()...) {
		row.InFlightShareBytes = 0 // each instance has its own memory budget
		slices.SortFunc(row.GetRejected(), func(a, b *ingestionv1.RejectedCount) int { return cmp.Compare(a.GetReason(), b.GetReason()) })
	}
	requireEqualResponses(t, want, got)
}

func compareLists(t *testing.T, reference, merged ingestionv1.IngestionServiceClient, size int32) {
	t.Helper()

	for _, filter := range []*ingestionv1.ListSendersRequest{{}, {Signal: 1}, {Service: "service-3"}, {Service: "nobody"}} {
		filter.PageSize = size
		want, got := &ingestionv1.ListSendersResponse{}, &ingestionv1.ListSendersResponse{}
		for c, to := range map[ingestionv1.IngestionServiceClient]*ingestionv1.ListSendersResponse{reference: want, merged: got} {
			for q := proto.CloneOf(filter); ; {
				page, err := c.ListSenders(t.Context(), q)
				require.NoError(t, err)
				require.LessOrEqual(t, len(page.GetSenders()), int(size))
				to.Senders = append(to.Senders, page.GetSenders()...)
				if q.PageToken = page.GetNextPageToken(); q.PageToken == "" {
					break
				}
			}

			for _, s := range to.GetSenders() {
				s.Lag, s.Quality.Accuracy, s.Quality.TimelinessSeconds = exactLagFields(s.GetLag()), rounded(s.GetQuality().Accuracy), nil
			}
		}
		requireEqualResponses(t, want, got)
	}

	quality, err := reference.ListQuality(t.Context(), &ingestionv1.ListQualityRequest{Signal: 1})
	require.NoError(t, err)
	qualities, err := merged.ListQuality(t.Context(), &ingestionv1.ListQualityRequest{Signal: 1})
	require.NoError(t, err)

	for _, s := range append(quality.GetServices(), qualities.GetServices()...) {
		s.Lag, s.Quality.Accuracy, s.Quality.TimelinessSeconds = exactLagFields(s.GetLag()), rounded(s.GetQuality().Accuracy), nil
	}
	slices.SortStableFunc(quality.GetServices(), func(a, b *ingestionv1.ServiceQuality) int { return cmp.Compare(b.GetItems(), a.GetItems()) })
	requireEqualResponses(t, quality, qualities)

	errs, err := reference.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{PageSize: size})
	require.NoError(t, err)
	more, err := merged.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{PageSize: size})
	require.NoError(t, err)
	require.Equal(t, errs.GetNextPageToken() == "", more.GetNextPageToken() == "")
	errs.NextPageToken, more.NextPageToken = "", ""
	requireEqualResponses(t, errs, more)
}

// exactLagFields returns only the fields of l that can be merged exactly.
func exactLagFields(l *ingestionv1.Lag) *ingestionv1.Lag {
	if l == nil {
		return nil
	}
	return &ingestionv1.Lag{Items: l.GetItems()}
}

// rounded drops the digits that depend on summation order.
func rounded(v *float64) *float64 {
	if v == nil {
		return nil
	}

	r := math.Round(*v*1e6) / 1e6
	return &r
}

// requireEqualResponses compares two responses, ignoring their coverage.
func requireEqualResponses[A interface {
	proto.Message
	GetCoverage() *ingestionv1.Coverage
}](t require.TestingT, want, got A,
) {
	clear := func(m proto.Message) proto.Message {
		m = proto.Clone(m)
		m.ProtoReflect().Clear(m.ProtoReflect().Descriptor().Fields().ByName("coverage"))
		return m
	}
	w, g := clear(want), clear(got)
	require.True(t, proto.Equal(w, g), "want %v\ngot %v", w, g)
}

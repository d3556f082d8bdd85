package ingestion

import (
	"bytes"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func limitsConfig(t *testing.T, text string) Config {
	cfg := smallConfig()
	cfg.Limits = filepath.Join(t.TempDir(), "limits.yaml")
	require.NoError(t, os.WriteFile(cfg.Limits, []byte(text), 0o600))
	return cfg
}

func TestRateLimitAffectsOnlyItsTenant(t *testing.T) {
	t.Parallel()

	to := ingesttest.NewSink()
	close(to.Open)
	r := start(t, limitsConfig(t, "tenants: {acme: {requests_per_second: 0.001}}"), t.TempDir(), to)
	sendAs := func(tenant string) (*http.Response, error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.URL+"/v1/traces", bytes.NewReader(ingesttest.Request(t, ingesttest.Span(1))))
		require.NoError(t, err)
		req.Header.Set("Content-Type", typeProtobuf)
		req.Header.Set("X-Scope-OrgID", tenant)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())

		ctx := metadata.AppendToOutgoingContext(t.Context(), "x-scope-orgid", tenant)
		var out []byte
		return resp, r.Conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, ingesttest.Span(1)), &out, grpc.ForceCodecV2(ingesttest.RawCodec{}))
	}
	resp, err := sendAs("acme") // the HTTP request takes the only token
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "acme")
	require.ErrorContains(t, err, "0.001 requests per second")
	require.IsType(t, &errdetails.RetryInfo{}, status.Convert(err).Details()[0])

	resp, err = sendAs("acme")
	require.Equal(t, http.StatusTooManyRequests, resp.StatusCode)
	require.Error(t, err)
	seconds, err := strconv.Atoi(resp.Header.Get("Retry-After"))
	require.NoError(t, err)
	require.Greater(t, seconds, 1)

	resp, err = sendAs("other-tenant")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	r.RequireServing(t)
}

func TestListTenants(t *testing.T) {
	t.Parallel()

	to := ingesttest.NewSink()
	close(to.Open)
	r := start(t, limitsConfig(t, "default: {items_per_second: 1}\ntenants: {acme: {items_per_second: 1e6, weight: 3}}"), t.TempDir(), to)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-scope-orgid", "acme")
	var out []byte
	invalid := ingesttest.Span(1)
	invalid.SpanId = nil
	require.NoError(t, r.Conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, ingesttest.Span(1), ingesttest.Span(2), invalid), &out, grpc.ForceCodecV2(ingesttest.RawCodec{})))
	_, err := r.Export(t, []byte{0xff})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	ctx = metadata.AppendToOutgoingContext(t.Context(), "x-scope-orgid", "no such/tenant")
	require.Equal(t, codes.InvalidArgument, status.Code(r.Conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, ingesttest.Span(1)), &out, grpc.ForceCodecV2(ingesttest.RawCodec{}))))

	list, err := r.api.ListTenants(t.Context(), &ingestionv1.ListTenantsRequest{AllTenants: true})
	require.NoError(t, err)

	found := map[string]*ingestionv1.Tenant{}
	for _, t := range list.GetTenants() {
		found[t.GetName()] = t
	}
	require.EqualValues(t, 2, found["acme"].GetAccepted())
	require.InDelta(t, 1e6, found["acme"].GetItemsPerSecond(), 0)
	require.Equal(t, "span_id", found["acme"].GetRejected()[0].GetReason())
	require.Equal(t, "malformed", found["default"].GetRejected()[0].GetReason())
	require.InDelta(t, 1, found["default"].GetItemsPerSecond(), 0)
}

func TestInvalidLimitsListAllErrors(t *testing.T) {
	t.Parallel()
	_, err := New(limitsConfig(t, "default: {items_per_second: -1}\ntenants: {acme: {weight: -2}}"), Deps{Rand: rand.Float64})
	require.ErrorContains(t, err, "default.items_per_second must not be negative, got -1")
	require.ErrorContains(t, err, "tenants.acme.weight must not be negative, got -2")
	_, err = New(limitsConfig(t, "default: {colour: 3}"), Deps{Rand: rand.Float64})
	require.ErrorContains(t, err, "default.colour")

	cfg := smallConfig()
	cfg.Limits = filepath.Join(t.TempDir(), "none.yaml")
	_, err = New(cfg, Deps{Rand: rand.Float64})
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestIntegrationInstancesShareTenantLimits(t *testing.T) {
	t.Parallel()
	rdb, _ := ingesttest.StartRedis(t)
	reader, meters := newMeter()
	var offset atomic.Int64
	share := func(d *Deps) {
		d.Redis = rdb
		d.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	}
	limit := func() float64 {
		v, _ := gaugeValue(t, reader, "tenant.limit", attribute.String("tenant", "acme"), attribute.String("resource", "items"))
		return v
	}
	r := startWith(t, limitsConfig(t, "tenants: {acme: {items_per_second: 100}}"), t.TempDir(), ingesttest.NewSink(), meters.Meter("test"), share)
	require.InDelta(t, 100, limit(), 0)
	startWith(t, smallConfig(), t.TempDir(), ingesttest.NewSink(), noop.Meter{}, share)
	offset.Store(int64(time.Minute)) // the tenant becomes idle and reverts to an equal share
	require.Eventually(t, func() bool { return limit() == 50 }, 10*time.Second, time.Millisecond)
	list, err := r.api.ListTenants(t.Context(), &ingestionv1.ListTenantsRequest{AllTenants: true})
	require.NoError(t, err)
	require.True(t, list.GetGlobalLimits())
}

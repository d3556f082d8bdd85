package ingestion

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestUnparsedRequestsAreAttributed(t *testing.T) {
	t.Parallel()

	reader, meters := newMeter()
	r := startWith(t, smallConfig(), t.TempDir(), ingesttest.NewSink(), meters.Meter("test"))
	const traces, none = handoffv1.Signal_SIGNAL_TRACES, handoffv1.Signal_SIGNAL_UNSPECIFIED
	overGRPC, overHTTP := ingesttest.NewRawClient(t, r.Client), &ingesttest.RawClient{URL: r.URL}
	for name, c := range map[string]struct {
		via            *ingesttest.RawClient
		method, path   string
		kind, encoding string
		body           []byte
		signal         handoffv1.Signal
		reason         string
	}{
		"path":          {overHTTP, "POST", "/v1/trace", typeJSON, "", nil, none, "unsupported"},
		"method":        {overHTTP, "GET", "/v1/traces", typeJSON, "", nil, traces, "unsupported"},
		"type":          {overHTTP, "POST", "/v1/traces", "text/plain", "", nil, traces, "unsupported"},
		"encoding":      {overHTTP, "POST", "/v1/traces", typeProtobuf, "br", nil, traces, "unsupported"},
		"malformed":     {overHTTP, "POST", "/v1/traces", typeProtobuf, "", []byte{0xff}, traces, "malformed"},
		"too-large":     {overHTTP, "POST", "/v1/traces", typeProtobuf, "", make([]byte, 1<<17), traces, "too_large"},
		"grpc-service":  {overGRPC, "POST", "/a.B/Export", "application/grpc", "", nil, none, "unsupported"},
		"grpc-method":   {overGRPC, "POST", ingesttest.TraceExport + "s", "application/grpc", "", nil, none, "unsupported"},
		"grpc-encoding": {overGRPC, "POST", ingesttest.TraceExport, "application/grpc", "lz4", nil, traces, "unsupported"},
		"grpc-message":  {overGRPC, "POST", ingesttest.TraceExport, "application/grpc", "", []byte{0, 0, 0, 0, 1, 0xff}, traces, "malformed"},
		"grpc-header":   {overGRPC, "POST", ingesttest.TraceExport, "application/grpc", "", nil, traces, "malformed"},
	} {
		t.Run(name, func(t *testing.T) {
			before := signalMetric(t, reader, signalLabel(c.signal), "rejected", "reason", c.reason)
			req, err := http.NewRequestWithContext(t.Context(), c.method, c.via.URL+c.path, bytes.NewReader(c.body))
			require.NoError(t, err)

			for header, value := range map[string]string{
				"Content-Type": c.kind, "Content-Encoding": c.encoding, "Grpc-Encoding": c.encoding,
				"X-Scope-OrgID": name, "Authorization": "Bearer hunter2", "User-Agent": "shipper/1.2",
			} {
				if value != "" {
					req.Header.Set(header, value)
				}
			}

			resp, err := c.via.Do(req)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())

			var from *ingestionv1.Sender
			require.Eventually(t, func() bool { // grpc-go may respond before the request is counted
				list, err := r.api.ListSenders(tenant.NewContext(t.Context(), name), &ingestionv1.ListSendersRequest{Tenant: name})
				require.NoError(t, err)
				if len(list.GetSenders()) == 1 {
					from = list.GetSenders()[0]
				}
				return from != nil
			}, 10*time.Second, time.Millisecond)
			require.Equal(t, []string{"shipper/1.2", "127.0.0.1", fmt.Sprintf("%.4x", sha256.Sum256([]byte("Bearer hunter2")))}, []string{from.GetSdk(), from.GetAddress(), from.GetCredential()})
			require.Equal(t, c.signal, from.GetSignal())
			require.Equal(t, c.reason, from.GetSample().GetReason())
			require.NotEmpty(t, from.GetSample().GetText())

			rejected := []*ingestionv1.RejectedCount{{Reason: c.reason, Items: 1}}
			require.EqualExportedValues(t, rejected, from.GetRejected())

			tenants, err := r.api.ListTenants(t.Context(), &ingestionv1.ListTenantsRequest{AllTenants: true})
			require.NoError(t, err)

			for _, one := range tenants.GetTenants() {
				if one.GetName() == name {
					require.EqualExportedValues(t, rejected, one.GetRejected())
				}
			}
			require.EqualValues(t, before+1, signalMetric(t, reader, signalLabel(c.signal), "rejected", "reason", c.reason))
		})
	}

	all, err := r.api.GetLedger(tenant.NewContext(t.Context(), "path"), nil)
	require.NoError(t, err)
	require.EqualExportedValues(t, []*ingestionv1.RejectedCount{{Reason: "unsupported", Items: 1}}, all.GetRejected())
}

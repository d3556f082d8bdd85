package offline

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

func TestServeUIReachesTheGatewayOnlyForLocalHostNames(t *testing.T) {
	var network Network

	listener, err := network.Listen(GatewayAddress)
	require.NoError(t, err)

	gateway := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })}
	go gateway.Serve(listener)
	defer gateway.Close()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	urls := make(chan string, 1)
	result := make(chan error, 1)
	go func() {
		result <- serveUI(ctx, newProxy(network.Client(), Limitations{}), func(url string) error {
			urls <- url
			return nil
		})
	}()

	url := <-urls
	for host, want := range map[string]int{"localhost": http.StatusNoContent, "other.example": http.StatusForbidden} {
		req, err := http.NewRequest(http.MethodGet, url, nil)
		require.NoError(t, err)

		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, want, resp.StatusCode, host)
	}

	stop()
	require.NoError(t, <-result)
}

func respond[In, Out any](mux *http.ServeMux, procedure string, out *Out) {
	mux.Handle(procedure, connect.NewUnaryHandlerSimple(procedure, func(context.Context, *In) (*Out, error) { return out, nil }))
}

func TestProxyShowsTheLimitationsOfTheInput(t *testing.T) {
	gaps := []*assemblyv1.InstrumentationGap{{Rule: "metrics"}, {Rule: "logs"}}

	mux := http.NewServeMux()
	respond[diagnosisv1.GetIncidentRequest](mux, diagnosisv1connect.DiagnosisServiceGetIncidentProcedure,
		&diagnosisv1.GetIncidentResponse{Incident: &diagnosisv1.Incident{Warnings: []string{"Traces are incomplete."}}})
	respond[assemblyv1.CheckInstrumentationRequest](mux, assemblyv1connect.AssemblyServiceCheckInstrumentationProcedure,
		&assemblyv1.CheckInstrumentationResponse{Gaps: gaps, Services: []*assemblyv1.ServiceInstrumentation{{Gaps: gaps}}})

	var network Network

	listener, err := network.Listen(GatewayAddress)
	require.NoError(t, err)

	gateway := &http.Server{Handler: mux}
	go gateway.Serve(listener)
	defer gateway.Close()

	limitations := Limitations{Warnings: []string{"the sample is biased"}, UnreadSignals: []string{"metrics"}}

	proxy := httptest.NewServer(newProxy(network.Client(), limitations))
	defer proxy.Close()

	url := proxy.URL

	incident, err := diagnosisv1connect.NewDiagnosisServiceClient(http.DefaultClient, url).
		GetIncident(t.Context(), connect.NewRequest(new(diagnosisv1.GetIncidentRequest)))
	require.NoError(t, err)
	require.Equal(t, []string{"Traces are incomplete.", "Input: the sample is biased"}, incident.Msg.GetIncident().GetWarnings())

	check, err := assemblyv1connect.NewAssemblyServiceClient(http.DefaultClient, url).
		CheckInstrumentation(t.Context(), connect.NewRequest(new(assemblyv1.CheckInstrumentationRequest)))
	require.NoError(t, err)

	for _, kept := range [][]*assemblyv1.InstrumentationGap{check.Msg.GetGaps(), check.Msg.GetServices()[0].GetGaps()} {
		require.Len(t, kept, 1)
		require.Equal(t, "logs", kept[0].GetRule())
	}
}

// Without full duplex, the server closes the request body when the response begins, which aborts the response.
func TestProxyKeepsAResponseThatPrecedesTheEndOfTheRequest(t *testing.T) {
	// The response exceeds every buffer, so that the proxy begins it before the request ends.
	large := strings.Repeat("x", 1<<20)

	var network Network

	listener, err := network.Listen(GatewayAddress)
	require.NoError(t, err)

	gateway := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = io.WriteString(w, large)

		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})}
	go gateway.Serve(listener)
	defer gateway.Close()

	proxy := httptest.NewServer(newProxy(network.Client(), Limitations{}))
	defer proxy.Close()

	// A proxy without full duplex waits for the end of the request, so only the deadline ends the test.
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()

	body, sender := io.Pipe()
	context.AfterFunc(ctx, func() { _ = sender.Close() })

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, proxy.URL, io.MultiReader(strings.NewReader("start "), body))
	require.NoError(t, err)

	resp, err := proxy.Client().Do(req)
	require.NoError(t, err)

	defer resp.Body.Close()

	_, err = io.WriteString(sender, "end")
	require.NoError(t, err)
	require.NoError(t, sender.Close())

	got, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Len(t, got, len(large)+len("start end"))
	require.Equal(t, "start end", string(got[len(large):]))
}

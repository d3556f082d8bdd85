package gateway_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/api"
	prom "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// series is a fake that fails with the code named by the query, or else returns the request as data.
type series struct {
	anomalyv1.UnimplementedSeriesServiceServer
}

func (*series) QueryPrometheus(_ context.Context, in *anomalyv1.QueryPrometheusRequest) (*anomalyv1.QueryPrometheusResponse, error) {
	for c := codes.Canceled; c <= codes.Unauthenticated; c++ {
		if in.GetParameters() == "query="+c.String() {
			return nil, status.Error(c, "because")
		}
	}

	data, err := json.Marshal([]string{in.GetEndpoint(), in.GetParameters()})
	return &anomalyv1.QueryPrometheusResponse{Data: data, Warnings: []string{"beware"}, Infos: []string{"by the way"}}, err
}

func TestPrometheusClient(t *testing.T) {
	base, _ := start(t)
	client, err := api.NewClient(api.Config{Address: base + "/prometheus"})
	require.NoError(t, err)

	p := prom.NewAPI(client)
	values, warnings, infos, err := p.LabelValues(t.Context(), "job", nil, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Equal(t, model.LabelValues{"label_values", "name=job"}, values)
	require.Equal(t, prom.Warnings{"beware"}, warnings)
	require.EqualValues(t, []string{"by the way"}, infos)
	info, err := p.Buildinfo(t.Context())
	require.NoError(t, err)
	require.NotEmpty(t, info.Version)
}

// The methods match those used by Grafana's Prometheus data source.
func TestPrometheusRequestsAreForwarded(t *testing.T) {
	base, _ := start(t)
	for _, c := range []struct{ method, path, form, want string }{
		{"POST", "query", "query=up", `{"status":"success","data":["query","query=up"],"warnings":["beware"],"infos":["by the way"]}`},
		{"POST", "query_range", "step=15", `"data":["query_range","step=15"]`},
		{"GET", "label/__name__/values", "name=other", `"data":["label_values","name=__name__"]`},
		{"GET", "labels", "match[]=up", `"data":["labels","match%5B%5D=up"]`},
		{"POST", "series", "match[]=up", `"data":["series","match%5B%5D=up"]`},
		{"GET", "metadata", "limit=40000", `"data":["metadata","limit=40000"]`},
		{"GET", "query_exemplars", "query=up", `"data":["query_exemplars","query=up"]`},
		{"GET", "format_query", "query=+up+", `"data":["format_query","query=+up+"]`},
		{"GET", "status/buildinfo", "", `"version":"`},
		{"GET", "rules", "", `"data":{"groups":[]}`},
	} {
		t.Run(c.path, func(t *testing.T) {
			code, body := call(t, c.method, base+"/prometheus/api/v1/"+c.path, c.form)
			require.Equal(t, http.StatusOK, code, body)
			require.Contains(t, body, c.want)
		})
	}
}

func TestPrometheusErrorTypes(t *testing.T) {
	base, _ := start(t)
	for form, want := range map[string]struct {
		code int
		text string
	}{
		"query=InvalidArgument":    {400, `{"status":"error","errorType":"bad_data","error":"because"}`},
		"query=FailedPrecondition": {422, `"errorType":"execution"`},
		"query=ResourceExhausted":  {422, `"errorType":"execution"`},
		"query=DeadlineExceeded":   {503, `"errorType":"timeout"`},
		"query=Unavailable":        {503, `"errorType":"unavailable"`},
		"query=Canceled":           {499, `"errorType":"canceled"`},
		"query=Internal":           {500, `"errorType":"internal"`},
		"query=%zz":                {400, `"errorType":"bad_data"`},
	} {
		code, body := call(t, http.MethodPost, base+"/prometheus/api/v1/query", form)
		require.Equal(t, want.code, code, form)
		require.Contains(t, body, want.text, form)
	}

	code, body := call(t, http.MethodGet, base+"/prometheus/api/v1/targets", "")
	require.Equal(t, http.StatusNotFound, code)
	require.Contains(t, body, `"errorType":"not_found"`)
}

// call sends form as the query string (GET) or as the body.
func call(t *testing.T, method, address, form string) (code int, body string) {
	t.Helper()
	var content io.Reader
	if method == http.MethodGet {
		address += "?" + strings.ReplaceAll(form, "[]", url.QueryEscape("[]"))
	} else {
		content = strings.NewReader(form)
	}

	r, err := http.NewRequestWithContext(t.Context(), method, address, content)
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(text)
}

package gateway_test

import (
	"context"
	"io"
	"math"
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
	"google.golang.org/protobuf/proto"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// series is a fake that returns the canned result named by the query and records the request.
type series struct {
	anomalyv1.UnimplementedSeriesServiceServer
	lastRequest proto.Message
}

const second = 1_767_225_600_000 // Unix ms

var cart = map[string]string{"__name__": "up", "job": "cart"}

func results() map[string]*anomalyv1.QueryResult {
	histogram := &anomalyv1.HistogramSample{Time: second, Count: 3, Sum: 4.5, Buckets: []*anomalyv1.HistogramBucket{
		{Lower: -1, Upper: 1, LowerInclusive: true, UpperInclusive: true, Count: 1}, {Lower: 1, Upper: 2, UpperInclusive: true, Count: 2},
	}}
	return map[string]*anomalyv1.QueryResult{
		"scalar": {Type: anomalyv1.ResultType_RESULT_TYPE_SCALAR, Series: []*anomalyv1.SampleStream{{Times: []int64{second}, Values: []float64{0.1}}}},
		"string": {Type: anomalyv1.ResultType_RESULT_TYPE_STRING, Text: "a", Series: []*anomalyv1.SampleStream{{Times: []int64{second}, Values: []float64{0}}}},
		"vector": {Type: anomalyv1.ResultType_RESULT_TYPE_VECTOR, Warnings: []string{"beware"}, Infos: []string{"by the way"}, Series: []*anomalyv1.SampleStream{
			{Labels: cart, Times: []int64{second + 1}, Values: []float64{math.Inf(1)}}, {Histograms: []*anomalyv1.HistogramSample{histogram}},
		}},
		"none": {Type: anomalyv1.ResultType_RESULT_TYPE_VECTOR},
		"matrix": {Type: anomalyv1.ResultType_RESULT_TYPE_MATRIX, Series: []*anomalyv1.SampleStream{
			{Labels: cart, Times: []int64{second, second + 15_000}, Values: []float64{1, 2}, Histograms: []*anomalyv1.HistogramSample{histogram}},
		}},
	}
}

func (s *series) Query(_ context.Context, in *anomalyv1.QueryRequest) (*anomalyv1.QueryResponse, error) {
	s.lastRequest = in
	for _, c := range []codes.Code{
		codes.InvalidArgument, codes.FailedPrecondition, codes.ResourceExhausted, codes.DeadlineExceeded, codes.Unavailable, codes.Canceled, codes.Internal,
	} {
		if c.String() == in.GetQuery() {
			return nil, status.Error(c, "because")
		}
	}
	return &anomalyv1.QueryResponse{Result: results()[in.GetQuery()]}, nil
}

func (s *series) QueryRange(_ context.Context, in *anomalyv1.QueryRangeRequest) (*anomalyv1.QueryRangeResponse, error) {
	s.lastRequest = in
	return &anomalyv1.QueryRangeResponse{Result: results()[in.GetQuery()]}, nil
}

func (s *series) ListSeries(_ context.Context, in *anomalyv1.ListSeriesRequest) (*anomalyv1.ListSeriesResponse, error) {
	s.lastRequest = in
	return &anomalyv1.ListSeriesResponse{Series: []*anomalyv1.LabelSet{{Labels: cart}}, Warnings: []string{"cut"}}, nil
}

func (s *series) ListLabelNames(_ context.Context, in *anomalyv1.ListLabelNamesRequest) (*anomalyv1.ListLabelNamesResponse, error) {
	s.lastRequest = in
	return &anomalyv1.ListLabelNamesResponse{Names: []string{"__name__", "job"}}, nil
}

func (s *series) ListLabelValues(_ context.Context, in *anomalyv1.ListLabelValuesRequest) (*anomalyv1.ListLabelValuesResponse, error) {
	s.lastRequest = in
	return &anomalyv1.ListLabelValuesResponse{}, nil
}

func (s *series) ListMetadata(_ context.Context, in *anomalyv1.ListMetadataRequest) (*anomalyv1.ListMetadataResponse, error) {
	s.lastRequest = in
	return &anomalyv1.ListMetadataResponse{Metrics: []*anomalyv1.MetricMetadata{{Name: "up", Type: "gauge", Unit: "1", Help: "whether"}}}, nil
}

func (s *series) QueryExemplars(_ context.Context, in *anomalyv1.QueryExemplarsRequest) (*anomalyv1.QueryExemplarsResponse, error) {
	s.lastRequest = in
	return &anomalyv1.QueryExemplarsResponse{Series: []*anomalyv1.SeriesExemplars{
		{SeriesLabels: cart, Exemplars: []*anomalyv1.Exemplar{{Labels: map[string]string{"trace_id": "01"}, Value: 0.5, Time: in.GetEndTime().AsTime().UnixMilli()}}},
	}}, nil
}

func (s *series) FormatQuery(_ context.Context, in *anomalyv1.FormatQueryRequest) (*anomalyv1.FormatQueryResponse, error) {
	return &anomalyv1.FormatQueryResponse{Query: strings.TrimSpace(in.GetQuery())}, nil
}

func TestPrometheusClient(t *testing.T) {
	base, _ := start(t, nil)
	client, err := api.NewClient(api.Config{Address: base + "/prometheus"})
	require.NoError(t, err)
	p, ctx, at := prom.NewAPI(client), t.Context(), time.UnixMilli(second).UTC()

	value, _, _, err := p.Query(ctx, "scalar", at)
	require.NoError(t, err)
	require.Equal(t, &model.Scalar{Value: 0.1, Timestamp: second}, value)
	value, warnings, infos, err := p.Query(ctx, "vector", at, prom.WithTimeout(time.Second), prom.WithLimit(7))
	require.NoError(t, err)
	require.Equal(t, prom.Warnings{"beware"}, warnings)
	require.EqualValues(t, []string{"by the way"}, infos)
	require.Equal(t, `up{job="cart"} => +Inf @[1767225600.001]`, value.(model.Vector)[0].String())
	require.Equal(t, "Count: 3.000000, Sum: 4.500000, Buckets: [[-1,1]:1 (1,2]:2]", value.(model.Vector)[1].Histogram.String())
	value, _, _, err = p.Query(ctx, "none", at)
	require.NoError(t, err)
	require.Empty(t, value)
	value, _, _, err = p.QueryRange(ctx, "matrix", prom.Range{Start: at, End: at.Add(time.Minute), Step: 15 * time.Second})
	require.NoError(t, err)
	stream := value.(model.Matrix)[0]
	require.Equal(t, []model.SamplePair{{Timestamp: second, Value: 1}, {Timestamp: second + 15_000, Value: 2}}, stream.Values)
	require.Len(t, stream.Histograms, 1)

	found, warnings, _, err := p.Series(ctx, []string{`up{job="cart"}`, "down"}, at, at.Add(time.Hour))
	require.NoError(t, err)
	require.Equal(t, []model.LabelSet{{"__name__": "up", "job": "cart"}}, found)
	require.Equal(t, prom.Warnings{"cut"}, warnings)
	names, _, _, err := p.LabelNames(ctx, nil, at, at)
	require.NoError(t, err)
	require.Equal(t, model.LabelNames{"__name__", "job"}, names)
	values, _, _, err := p.LabelValues(ctx, "job", []string{"up"}, at, at)
	require.NoError(t, err)
	require.Empty(t, values)
	metadata, err := p.Metadata(ctx, "up", "5")
	require.NoError(t, err)
	require.Equal(t, map[string][]prom.Metadata{"up": {{Type: prom.MetricTypeGauge, Unit: "1", Help: "whether"}}}, metadata)
	exemplars, err := p.QueryExemplars(ctx, "up", at, at)
	require.NoError(t, err)
	require.Equal(t, model.LabelSet{"trace_id": "01"}, exemplars[0].Exemplars[0].Labels)
	require.Equal(t, model.Time(second), exemplars[0].Exemplars[0].Timestamp)
	info, err := p.Buildinfo(ctx)
	require.NoError(t, err)
	require.NotEmpty(t, info.Version)
}

// The requests match those sent by Grafana's Prometheus data source.
func TestPrometheusGrafanaRequests(t *testing.T) {
	base, _ := start(t, nil)
	for _, c := range []struct{ method, path, form, want string }{
		{"POST", "query", "query=scalar&time=1767225600", `"data":{"resultType":"scalar","result":[1767225600,"0.1"]}`},
		{"POST", "query", "query=string&time=1767225600", `"data":{"resultType":"string","result":[1767225600,"a"]}`},
		{"GET", "status/buildinfo", "", `"version":"`},
		{"POST", "query_range", "end=1767225600&query=matrix&start=1767222000.5&step=15", `{"status":"success","data":{"resultType":"matrix","result":[{"metric":{"__name__":"up","job":"cart"},"values":[[1767225600,"1"],[1767225615,"2"]]`},
		{"GET", "label/__name__/values", "start=1767222000&end=1767225600", `{"status":"success","data":[]}`},
		{"GET", "labels", "match[]=up&start=1767222000&end=1767225600&limit=40000", `"data":["__name__","job"]`},
		{"POST", "series", "match[]=up&start=1767222000&end=1767225600", `"data":[{"__name__":"up","job":"cart"}]`},
		{"GET", "metadata", "limit=40000", `"up":[{"type":"gauge","unit":"1","help":"whether"}]`},
		{"GET", "query_exemplars", "query=up&start=1767222000&end=1767225600", `"exemplars":[{"labels":{"trace_id":"01"},"value":"0.5","timestamp":1767225600}]`},
		{"GET", "query_exemplars", "query=test&start=1767222000000&end=1767225600000", `"timestamp":1767225600}`}, // exemplar support probe
		{"GET", "rules", "", `"data":{"groups":[]}`},
		{"GET", "format_query", "query=+up+", `"data":"up"`},
	} {
		t.Run(c.path, func(t *testing.T) {
			code, body := call(t, c.method, base+"/prometheus/api/v1/"+c.path, c.form)
			require.Equal(t, http.StatusOK, code, body)
			require.Contains(t, body, c.want)
		})
	}
}

func TestPrometheusErrorTypes(t *testing.T) {
	base, _ := start(t, nil)
	for form, want := range map[string]struct {
		code int
		text string
	}{
		"query=InvalidArgument":                   {400, `{"status":"error","errorType":"bad_data","error":"because"}`},
		"query=FailedPrecondition":                {422, `"errorType":"execution"`},
		"query=ResourceExhausted":                 {422, `"errorType":"execution"`},
		"query=DeadlineExceeded":                  {503, `"errorType":"timeout"`},
		"query=Unavailable":                       {503, `"errorType":"unavailable"`},
		"query=Canceled":                          {499, `"errorType":"canceled"`},
		"query=Internal":                          {500, `"errorType":"internal"`},
		"query=up&time=yesterday":                 {400, `invalid parameter \"time\": \"yesterday\"`},
		"query=up&time=NaN":                       {400, `invalid parameter \"time\": \"NaN\"`},
		"query=up&timeout=soon":                   {400, `invalid parameter \"timeout\"`},
		"query=up&limit=-1":                       {400, `invalid parameter \"limit\"`},
		"query=%zz":                               {400, `"errorType":"bad_data"`},
		"query=scalar&time=2026-01-01T00:00:00Z":  {200, `[1767225600,"0.1"]`},
		"query=scalar&time=1e9&lookback_delta=5m": {200, `"resultType":"scalar"`},
		"query=up&time=1e16":                      {400, `invalid parameter \"time\"`},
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

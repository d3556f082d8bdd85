// Package promapi implements the read-only endpoints of the Prometheus HTTP API on a metric store,
// without the transport: it parses the parameters of a request and encodes the data of the response.
// All errors have a gRPC status.
package promapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/querylimit"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const maxSelectors = 100

// request is the state of one call to Serve.
type request struct {
	params
	store           *metricstore.Store
	now             time.Time
	warnings, infos []string
}

// endpoints holds the handlers, which return a value that marshals as the data of the response.
var endpoints = map[string]func(*request, context.Context) (any, error){
	"query":           (*request).query,
	"query_range":     (*request).queryRange,
	"query_exemplars": (*request).exemplars,
	"format_query":    (*request).formatQuery,
	"series":          (*request).series,
	"labels":          (*request).labelNames,
	"label_values":    (*request).labelValues,
	"metadata":        (*request).metadata,
}

// Serve implements SeriesService.QueryPrometheus for the tenant of ctx. now is the default time of
// an instant query. It is safe for concurrent use.
func Serve(ctx context.Context, store *metricstore.Store, now time.Time, in *anomalyv1.QueryPrometheusRequest) (*anomalyv1.QueryPrometheusResponse, error) {
	handler := endpoints[in.GetEndpoint()]
	if handler == nil {
		return nil, rpc.NotFound("endpoint", in.GetEndpoint())
	}

	values, err := url.ParseQuery(in.GetParameters())
	if err != nil {
		return nil, rpc.InvalidArgument("parameters", err.Error())
	}

	r := &request{params: params{values: values}, store: store, now: now}
	data, err := handler(r, ctx)
	if err != nil {
		return nil, toStatus(err)
	}

	encoded, isEncoded := data.(json.RawMessage)
	if !isEncoded {
		encoded, err = json.Marshal(data)
	}
	return &anomalyv1.QueryPrometheusResponse{Data: encoded, Warnings: r.warnings, Infos: r.infos}, toStatus(err)
}

// toStatus adds a gRPC code to an error of the PromQL engine or the store.
func toStatus(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}

	code := codes.FailedPrecondition
	switch {
	case errors.As(err, new(promql.ErrQueryCanceled)), errors.Is(err, context.Canceled):
		code = codes.Canceled
	case errors.As(err, new(promql.ErrQueryTimeout)), errors.Is(err, context.DeadlineExceeded):
		code = codes.DeadlineExceeded
	case errors.Is(err, metricstore.ErrClosed):
		code = codes.Unavailable
	case errors.As(err, new(promql.ErrTooManySamples)), errors.Is(err, metricstore.ErrTooManyValues), errors.Is(err, querylimit.ErrTooMuchWork):
		code = codes.ResourceExhausted
	case errors.As(err, new(promql.ErrStorage)):
		code = codes.Internal
	}
	return status.Error(code, err.Error())
}

// selection parses the parameters of the series and label endpoints.
func (r *request) selection(ctx context.Context, minSelectors int) (sel metricstore.Selection, err error) {
	selectors := r.values["match[]"]
	if n := len(selectors); n < minSelectors || n > maxSelectors {
		r.Add("match[]", fmt.Sprintf("must have %d to %d entries, got %d", minSelectors, maxSelectors, n))
		return sel, r.Err()
	}

	for _, selector := range selectors {
		if err := querylimit.CheckText(ctx, selector); err != nil {
			return sel, rpc.InvalidArgument("match[]", err.Error())
		}
	}

	sel.Matchers, err = r.store.ParseSelectors(selectors)
	r.Check("match[]", err)
	sel.Start, sel.End = r.timeRange()
	sel.Limit = r.limit()
	return sel, r.Err()
}

func (r *request) series(ctx context.Context) (any, error) {
	sel, err := r.selection(ctx, 1)
	if err != nil {
		return nil, err
	}

	found, warnings, err := r.store.Series(ctx, sel)
	if err != nil {
		return nil, err
	}

	r.warnings = warnings
	return encodeList(ctx, "", found, "")
}

func (r *request) labelNames(ctx context.Context) (any, error) {
	sel, err := r.selection(ctx, 0)
	if err != nil {
		return nil, err
	}

	names, warnings, err := r.store.LabelNames(ctx, sel)
	if err != nil {
		return nil, err
	}

	r.warnings = warnings
	return encodeList(ctx, "", names, "")
}

func (r *request) labelValues(ctx context.Context) (any, error) {
	r.require("name")
	sel, err := r.selection(ctx, 0)
	if err != nil {
		return nil, err
	}

	name := r.values.Get("name")
	if strings.HasPrefix(name, "U__") { // an escaped UTF-8 label name
		name = model.UnescapeName(name, model.ValueEncodingEscaping)
	}

	values, warnings, err := r.store.LabelValues(ctx, name, sel)
	if err != nil {
		return nil, err
	}

	r.warnings = warnings
	return encodeList(ctx, "", values, "")
}

func (r *request) metadata(ctx context.Context) (any, error) {
	byName := map[string][]metadata.Metadata{}
	for _, f := range r.store.Families(ctx, r.values.Get("metric"), r.limit()) {
		byName[f.Name] = []metadata.Metadata{f.Metadata}
	}
	return byName, r.Err()
}

func (r *request) exemplars(ctx context.Context) (any, error) {
	type exemplar struct {
		Labels    labels.Labels     `json:"labels"`
		Value     model.SampleValue `json:"value"`
		Timestamp model.Time        `json:"timestamp"`
	}
	type series struct {
		Labels    labels.Labels `json:"seriesLabels"`
		Exemplars []exemplar    `json:"exemplars"`
	}
	start, end := r.timeRange()
	query, err := r.parseQuery(ctx)
	r.Check("query", err)
	if err := r.Err(); err != nil {
		return nil, err
	}

	found, err := r.store.Exemplars(ctx, query, start, end)
	if err != nil {
		return nil, err
	}

	all := make([]series, len(found))
	for i, f := range found {
		all[i].Labels = f.SeriesLabels
		for _, e := range f.Exemplars {
			all[i].Exemplars = append(all[i].Exemplars, exemplar{e.Labels, model.SampleValue(e.Value), model.Time(e.Ts)})
		}
	}
	return encodeList(ctx, "", all, "")
}

// parseQuery parses the query of an endpoint that does not evaluate it.
func (r *request) parseQuery(ctx context.Context) (parser.Expr, error) {
	query := r.values.Get("query")
	if err := querylimit.CheckText(ctx, query); err != nil {
		return nil, err
	}
	return r.store.Parse(query)
}

func (r *request) formatQuery(ctx context.Context) (any, error) {
	expr, err := r.parseQuery(ctx)
	if err != nil {
		return nil, rpc.InvalidArgument("query", err.Error())
	}
	return expr.Pretty(0), nil
}

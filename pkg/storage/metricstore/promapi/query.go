package promapi

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
)

const (
	maxSteps    = 11_000
	maxLookback = 24 * time.Hour
	// maxResultValues limits the samples and buckets in a result so that it fits in one message.
	maxResultValues = 2_000_000
	// minValueBytes is the size of a short sample in JSON.
	minValueBytes = 16
)

// PrepareFunc prepares a query, as metricstore.Store.InstantQuery and RangeQuery do.
type PrepareFunc func(ctx context.Context, query string) (promql.Query, error)

// Exec prepares and evaluates a query and passes its result to use, which must not retain it.
func Exec(ctx context.Context, query string, prepare PrepareFunc, use func(*promql.Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, metricstore.MaxTimeout)
	defer cancel()

	prepared, err := prepare(ctx, query)
	if err != nil && ctx.Err() == nil {
		return rpc.InvalidArgument("query", err.Error())
	}
	if err != nil {
		return toStatus(err)
	}
	defer prepared.Close()

	result := prepared.Exec(ctx)
	if result.Err != nil {
		return toStatus(result.Err)
	}
	return use(result)
}

func (r *request) query(ctx context.Context) (any, error) {
	at := r.time("time", r.now)
	lookback := r.lookback()
	return r.evaluate(ctx, func(ctx context.Context, query string) (promql.Query, error) {
		return r.store.InstantQuery(ctx, query, at, lookback)
	})
}

func (r *request) queryRange(ctx context.Context) (any, error) {
	r.require("start", "end")
	start, end := r.timeRange()
	step := r.duration("step", 0)
	if step < time.Millisecond {
		r.Add("step", fmt.Sprintf("must be at least 1ms, got %v", step))
	} else if n := end.Sub(start) / step; n > maxSteps {
		r.Add("step", fmt.Sprintf("%v results in %d steps, exceeding the limit of %d", step, n, maxSteps))
	}

	lookback := r.lookback()
	return r.evaluate(ctx, func(ctx context.Context, query string) (promql.Query, error) {
		return r.store.RangeQuery(ctx, query, metricstore.Range{Start: start, End: end, Step: step}, lookback)
	})
}

func (r *request) lookback() time.Duration {
	d := r.duration("lookback_delta", 0)
	if d < 0 || d > maxLookback {
		r.reject("lookback_delta", fmt.Sprintf("between 0s and %v", maxLookback))
	}
	return d
}

// evaluate runs the query of r, unless a parameter is invalid.
func (r *request) evaluate(ctx context.Context, prepare PrepareFunc) (data json.RawMessage, err error) {
	timeout := r.duration("timeout", metricstore.MaxTimeout)
	if timeout <= 0 {
		r.reject("timeout", "positive")
	}

	limit := r.limit()
	if err := r.Err(); err != nil {
		return data, err
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	query := r.values.Get("query")
	err = Exec(ctx, query, prepare, func(result *promql.Result) (err error) {
		r.warnings, r.infos = result.Warnings.AsStrings(query, 10, 10)
		data, err = r.encode(ctx, result.Value, limit)
		return err
	})
	return data, err
}

// encode returns the data of the response to a query, with up to limit series.
func (r *request) encode(ctx context.Context, value parser.Value, limit int) (json.RawMessage, error) {
	prefix := fmt.Sprintf(`{"resultType":%q,"result":`, value.Type())

	switch v := value.(type) {
	case promql.Vector:
		v = v[:r.truncate(len(v), limit)]
		if err := checkValues(ctx, vectorValues(v)); err != nil {
			return nil, err
		}
		return encodeList(ctx, prefix, v, "}")
	case promql.Matrix:
		v = v[:r.truncate(len(v), limit)]
		if err := checkValues(ctx, matrixValues(v)); err != nil {
			return nil, err
		}
		return encodeList(ctx, prefix, v, "}")
	}

	encoded, err := json.Marshal(value)
	return fmt.Appendf(nil, "%s%s}", prefix, encoded), err
}

// truncate returns the number of series to keep, and adds a warning if that is not all of them.
func (r *request) truncate(series, limit int) int {
	if series > limit {
		r.warnings = append(r.warnings, "results truncated due to limit")
	}
	return min(series, limit)
}

// checkValues reserves the memory to encode n samples and buckets, unless they are too many.
func checkValues(ctx context.Context, n int) error {
	if n > maxResultValues {
		return status.Errorf(codes.ResourceExhausted, "result exceeds %d samples and buckets; select fewer series or increase the step", maxResultValues)
	}
	return reserveResponse(ctx, n*minValueBytes)
}

func vectorValues(v promql.Vector) (n int) {
	for _, s := range v {
		n += 1 + countBuckets(s.H)
	}
	return n
}

func matrixValues(m promql.Matrix) (n int) {
	for _, s := range m {
		n += len(s.Floats)

		for _, p := range s.Histograms {
			n += 1 + countBuckets(p.H)
		}
	}
	return n
}

// countBuckets returns the number of non-empty buckets of h, which may be nil.
func countBuckets(h *histogram.FloatHistogram) (n int) {
	if h == nil {
		return 0
	}

	for it := h.AllBucketIterator(); it.Next(); {
		if it.At().Count != 0 {
			n++
		}
	}
	return n
}

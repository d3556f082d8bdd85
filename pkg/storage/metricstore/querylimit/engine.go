package querylimit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/membudget"
)

// ErrTooMuchWork is wrapped by the error of a query that could not be canceled for too long.
var ErrTooMuchWork = errors.New("the query is too expensive")

// Engine is a promql.QueryEngine whose queries reserve their memory if they run in membudget.Budget.RunQuery. It
// supports no experimental features of PromQL. It is safe for concurrent use.
type Engine struct {
	engine *promql.Engine
	opts   promql.EngineOpts
}

// NewEngine returns an engine with the given options, of which NoStepSubqueryIntervalFn is required.
func NewEngine(opts promql.EngineOpts) *Engine { return &Engine{promql.NewEngine(opts), opts} }

// Close releases the resources of the engine.
func (e *Engine) Close() error { return e.engine.Close() }

// NewInstantQuery implements promql.QueryEngine.
func (e *Engine) NewInstantQuery(ctx context.Context, source storage.Queryable, opts promql.QueryOpts, text string, at time.Time) (promql.Query, error) {
	if err := CheckText(ctx, text); err != nil {
		return nil, err
	}

	q := &query{opts: &e.opts, source: source}

	prepared, err := e.engine.NewInstantQuery(ctx, q, opts, text, at)
	if err != nil {
		return nil, err
	}

	q.Query = prepared
	return q, nil
}

// NewRangeQuery implements promql.QueryEngine.
func (e *Engine) NewRangeQuery(ctx context.Context, source storage.Queryable, opts promql.QueryOpts, text string, start, end time.Time, step time.Duration) (promql.Query, error) {
	if err := CheckText(ctx, text); err != nil {
		return nil, err
	}

	q := &query{opts: &e.opts, source: source}

	prepared, err := e.engine.NewRangeQuery(ctx, q, opts, text, start, end, step)
	if err != nil {
		return nil, err
	}

	q.Query = prepared
	return q, nil
}

// query is both the promql.Query of the caller and the storage.Queryable of the engine.
type query struct {
	promql.Query
	opts   *promql.EngineOpts
	source storage.Queryable

	// The fields below are set by Exec, and used by its goroutine.
	ctx       context.Context // the iterators of Prometheus take no context
	cancel    context.CancelFunc
	statement *parser.EvalStmt
	// selectors maps the first matcher of each selector that the engine has not yet requested to that selector.
	selectors     map[*labels.Matcher]*parser.VectorSelector
	selections    map[*parser.VectorSelector]*selection
	root          *node
	hasHistograms bool
	err           error // the reason for which the query was stopped
}

// Exec implements promql.Query.
func (q *query) Exec(ctx context.Context) *promql.Result {
	q.ctx, q.cancel = context.WithCancel(ctx)
	defer q.cancel()

	q.statement = q.Statement().(*parser.EvalStmt)
	q.selectors = map[*labels.Matcher]*parser.VectorSelector{}
	q.selections = map[*parser.VectorSelector]*selection{}

	parser.Inspect(q.statement.Expr, func(n parser.Node, _ []parser.Node) error {
		if selector, ok := n.(*parser.VectorSelector); ok {
			q.selectors[selector.LabelMatchers[0]] = selector
		}
		return nil
	})
	q.planIfSelected()

	result := q.Query.Exec(q.ctx)
	if q.err != nil {
		return &promql.Result{Err: q.err}
	}

	// The iterators end early when ctx is done, so the result could be incomplete.
	if result.Err == nil && ctx.Err() != nil {
		return &promql.Result{Err: ctx.Err()}
	}

	if errors.As(result.Err, new(promql.ErrTooManySamples)) {
		result.Err = fmt.Errorf("%w: the limit is %d samples; select fewer series, increase the step or raise --memory-limit", result.Err, q.opts.MaxSamples)
	}
	return result
}

// stop cancels the evaluation with err, unless that is nil.
func (q *query) stop(err error) {
	if err != nil && q.err == nil {
		q.err = err
		q.cancel()
	}
}

// planIfSelected reserves the memory of the evaluation once the series of all selectors are known. The engine
// requests all of them before it evaluates anything.
func (q *query) planIfSelected() {
	if len(q.selectors) > 0 || q.ctx.Err() != nil {
		return
	}

	s := q.statement
	rangeMillis := float64(s.End.UnixMilli()) - float64(s.Start.UnixMilli())

	q.root = q.plan(s.Expr, newTimeRange(rangeMillis, s.Interval))
	q.reserve()
}

// reserve reserves the memory of the evaluation, given the samples that have been read so far.
func (q *query) reserve() {
	// The limit of any query is far below this, which fits in an int64.
	const maxBytes = 1 << 60

	c := q.cost(q.root)

	bytes := c.peakBytes + c.retainedBytes
	if !(bytes < maxBytes) { // also true for NaN, which results from an overflow
		bytes = maxBytes
	}

	q.stop(membudget.Reserve(q.ctx, int64(bytes)))

	if c.work > maxWork {
		q.stop(fmt.Errorf("%w: a function may need %.2g operations without a pause, exceeding the limit of %.2g; "+
			"shorten its range, increase the step or simplify its regular expression", ErrTooMuchWork, c.work, maxWork))
	}
}

// Querier implements storage.Queryable.
func (q *query) Querier(start, end int64) (storage.Querier, error) {
	base, err := q.source.Querier(start, end)
	if err != nil {
		return nil, err
	}
	return querier{base, q}, nil
}

type querier struct {
	storage.Querier
	query *query
}

// Select reads all series at once, so that the plan can use their labels.
func (r querier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	q := r.query

	selector := q.selectors[matchers[0]]
	if selector == nil {
		return storage.ErrSeriesSet(errors.New("the engine selected series that are not in the query"))
	}

	delete(q.selectors, matchers[0])

	s := &selection{query: q, rangeMillis: hints.Range, skipsBuckets: selector.SkipHistogramBuckets, isPinned: selector.Timestamp != nil}
	q.selections[selector] = s

	if ctx.Err() == nil {
		s.load(r.Querier.Select(ctx, sorted, hints, matchers...))
	}

	q.planIfSelected()
	return s
}

package joint

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/triflow/triflow/internal/fairshare"
	"github.com/triflow/triflow/pkg/anomaly/multivariate"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// entity holds the series of one resource.
type entity struct {
	set *Set
	key entityKey

	columns      []column
	ids          []columnID // of the columns
	assigned     int        // columns that are not free
	mostPerName  int        // highest number of columns with one name; valid if maxColumns are assigned
	rejectedName string     // caches the last name for which assign failed
	buffered     int        // points

	rows     position
	interval int64 // decaying maximum of the time between rows
	detector *multivariate.Detector
	hasModel bool               // counted in Set.models
	anomaly  *anomalyv1.Anomaly // nil unless open

	createdAt, updatedAt, waitingSince int64 // wall clock
}

// exceeds reports whether a gap is longer than both timeout and three reporting intervals.
func (e *entity) exceeds(gap int64, timeout time.Duration) bool {
	return gap > max(int64(timeout), 3*e.interval)
}

func (e *entity) addBuffered(n int) {
	e.buffered += n
	e.set.buffered += n
}

// flush evaluates the rows that are complete or can wait no longer.
func (e *entity) flush(now int64) {
	before := e.buffered
	if before == 0 {
		return
	}

	overdue := now-e.waitingSince >= maxWait || e.set.buffered > maxBuffered
	mayGetMoreSeries := now-e.createdAt < maxWait // the entity is new
	if mayGetMoreSeries && !overdue {
		return
	}

	var buffer [maxColumns]float64
	row := buffer[:len(e.columns)]

	for e.buffered > 0 && (overdue || e.hasCompleteRow()) {
		from, to := e.nextRow()
		e.popRow(row, to)
		e.evaluate(from, row)
	}

	if e.buffered < before {
		e.waitingSince = now
		e.publish()
	}
}

func (e *entity) hasCompleteRow() bool {
	for i := range e.columns {
		if e.ids[i] != (columnID{}) && e.columns[i].empty() {
			return false
		}
	}
	return true
}

// nextRow returns the time range of the next row. It starts at the oldest buffered point and spans
// most of the shortest reporting interval, because collection times differ between series.
func (e *entity) nextRow() (from, to int64) {
	from = math.MaxInt64
	var interval int64
	for i := range e.columns {
		c := &e.columns[i]
		if c.empty() {
			continue
		}

		from = min(from, c.oldest())

		gap := c.oldest() - c.Last
		if c.Last <= 0 || gap <= 0 {
			continue
		}
		if interval == 0 || gap < interval {
			interval = gap
		}
	}
	return from, max(from, from+interval/4*3)
}

// popRow fills row with the next point of each column up to a time, and frees idle columns.
func (e *entity) popRow(row []float64, to int64) {
	for i := range e.columns {
		c := &e.columns[i]
		if !c.empty() && c.oldest() <= to {
			row[i] = c.pop()
			e.addBuffered(-1)
			continue
		}

		row[i] = math.NaN()
		if e.ids[i] == (columnID{}) || !c.empty() {
			continue
		}
		if c.idleRows++; c.idleRows > maxIdleRows {
			e.release(i)
		}
	}
}

func (e *entity) evaluate(at int64, row []float64) {
	if e.exceeds(at-e.rows.Last, e.set.opts.ResolveTimeout) {
		e.endAnomaly(e.rows.Last)
	}

	e.interval = max(e.interval/2, min(at-e.rows.Last, int64(time.Hour)))
	e.rows.advance(at)
	if len(row) < 2 {
		return
	}
	if e.detector == nil {
		e.createDetector()
	}
	e.detector.Grow(len(row))

	switch result := e.detector.Observe(row); {
	case !result.Open:
		e.endAnomaly(at)
	case result.Joint && slices.Max(result.Contributions) > 0: // the univariate detector reports the deviations of single series
		e.extendAnomaly(at, row, result)
	}
}

func (e *entity) createDetector() {
	var opts multivariate.Options
	if method := e.set.opts.Method; method != multivariate.Mahalanobis && e.set.models.Acquire(e.modelOwner(), 1) {
		opts.Method, e.hasModel = method, true
	}

	e.detector = multivariate.New(len(e.columns), opts)
}

func (e *entity) releaseModel() {
	if e.hasModel {
		e.set.models.Release(e.modelOwner(), 1)
	}
}

func (e *entity) modelOwner() fairshare.Key {
	return fairshare.Key{Tenant: e.key.Tenant, Service: strconv.FormatUint(e.key.Resource, 16)}
}

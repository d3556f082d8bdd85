package metricstore

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// maxStartAge is the age up to which a cumulative stream gets a zero sample at its start time.
const maxStartAge = time.Hour

// progress caches what has been written for a stream. Times are Unix ms, and zero if unknown.
type progress struct {
	// oldest and newest bound the stream's samples in the TSDB. The appender accepts a sample that
	// precedes an uncommitted one and drops it silently, so the order is checked against newest.
	oldest, newest int64
	newestHash     uint64 // of the values at newest
	start          int64  // start time of the last zero sample
	previous       int64  // time of the last cumulative point to arrive
}

// sampleWriter writes gauge and cumulative samples to the TSDB, or to Pebble if they are out of
// order. Its methods take one value for each series of a stream.
type sampleWriter struct {
	*transaction
	prepared    bool
	uncommitted bool
	appender    storage.AppenderV2 // nil if the tenant has no TSDB
	buf         []byte
}

// writeStart writes zeros at the start of a cumulative stream. Without them, rate() misses the
// initial value, such as the first errors. It returns the zeros if they are new.
func (w *sampleWriter) writeStart(st *stream, start, at int64, values []pointdb.Value) []pointdb.Value {
	continues := start <= st.previous && st.previous <= at
	st.previous = at
	isNewStart := !continues && start != 0 && start != st.start
	isRecent := start < at && at-start <= maxStartAge.Milliseconds()
	if !isNewStart || !isRecent {
		return nil
	}

	st.start = start
	zeros := make([]pointdb.Value, len(values))

	for i, v := range values {
		zeros[i] = v.Zero()
	}

	if w.writeSamples(st, start, zeros) != pointdb.Stored {
		return nil
	}

	return zeros
}

func (w *sampleWriter) writeSamples(st *stream, at int64, values []pointdb.Value) (outcome pointdb.Outcome) {
	w.prepare()
	w.buf = w.buf[:0]
	for _, v := range values {
		w.buf = v.Append(w.buf)
	}

	hash := xxhash.Sum64(w.buf)
	if at == st.newest && at != 0 {
		if hash == st.newestHash {
			return pointdb.Duplicate
		}
		return pointdb.Conflict
	}

	inOrder := w.appender != nil && at > st.newest
	if inOrder && st.newest == 0 && at <= w.tenant.samples.replayed {
		// The appender would not report a duplicate of the last sample before the restart.
		_, found := w.firstSample(st.series[0].labels, at, at)
		inOrder = !found
	}

	for i, v := range values {
		if inOrder && w.tryAppend(&st.series[i], at, v) {
			st.oldest = min(st.oldest, at)
			st.newest = at
			st.newestHash = hash
			outcome = max(outcome, pointdb.Stored)
		} else {
			outcome = max(outcome, w.writeOutOfOrder(st, st.series[i].labels, at, v))
		}
	}
	return outcome
}

func (w *sampleWriter) prepare() {
	if !w.prepared && w.check(w.store.prepareTSDB(w.tenant)) {
		if db := w.tenant.samples.db.Load(); db != nil {
			w.appender = db.AppenderV2(context.Background())
		}
	}

	w.prepared = true
}

// tryAppend reports whether the TSDB accepts a sample. Appending does no I/O, so errors concern
// only the sample's timestamp.
func (w *sampleWriter) tryAppend(s *streamSeries, at int64, v pointdb.Value) bool {
	ref, err := w.appender.Append(s.ref, s.labels, 0, at, v.F, nil, v.H, storage.AOptions{})
	if err != nil {
		return false
	}
	if s.ref == 0 {
		w.shareLabels(s)
	}

	s.ref = ref
	w.uncommitted = true
	return true
}

// shareLabels replaces the labels of s with the TSDB's, which are a separate copy after a restart.
func (w *sampleWriter) shareLabels(s *streamSeries) {
	if head, ok := w.appender.(storage.GetRef); ok {
		if ref, ls := head.GetRef(s.labels, s.labels.Hash()); ref != 0 {
			s.labels = ls
		}
	}
}

// writeOutOfOrder stores a sample in Pebble unless the TSDB has one with the same timestamp.
func (w *sampleWriter) writeOutOfOrder(st *stream, ls labels.Labels, at int64, v pointdb.Value) pointdb.Outcome {
	if w.uncommitted && at < st.newest { // lookups see only committed samples
		w.commitSamples()
	}
	if st.oldest == 0 {
		st.oldest = math.MaxInt64
		if first, found := w.firstSample(ls, 0, math.MaxInt64); found {
			st.oldest = first.Time
		}
	}
	if at >= st.oldest && (at <= st.newest || st.newest == 0) {
		if stored, found := w.firstSample(ls, at, at); found {
			return pointdb.Compare(stored.Value, v)
		}
	}
	return w.rows.PutSample(ls, at, v)
}

// firstSample returns the first committed TSDB sample of a series in [mint, maxt].
func (w *sampleWriter) firstSample(ls labels.Labels, mint, maxt int64) (p pointdb.Point, found bool) {
	q, err := w.tenant.samples.Querier(mint, maxt)
	if !w.check(err) {
		return p, false
	}
	defer q.Close()
	var matchers []*labels.Matcher
	ls.Range(func(l labels.Label) {
		matchers = append(matchers, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
	})

	set := q.Select(context.Background(), false, nil, matchers...)
	for set.Next() {
		if !labels.Equal(set.At().Labels(), ls) {
			continue // the series has additional labels
		}

		it := set.At().Iterator(nil)
		for first := range pointdb.Samples(it, mint-1, maxt) {
			return first, true
		}
		w.check(it.Err())
	}
	w.check(set.Err())
	return p, false
}

// commitSamples commits the TSDB, or rolls it back if the transaction has failed.
func (w *sampleWriter) commitSamples() {
	if w.appender == nil {
		return
	}
	var err error
	if w.err != nil {
		err = w.appender.Rollback()
	} else {
		err = w.appender.Commit()
	}

	w.err = errors.Join(w.err, err)
	w.appender = nil
	w.prepared = w.err != nil
	w.uncommitted = false
	w.tenant.samples.damaged.Store(err != nil)
	w.tenant.samples.unsynced.Store(true)
	w.tenant.samples.lastAppend.Store(w.now)
}

// resetStreams clears what the streams cache about stored samples after a failed transaction.
// This includes series references, which the TSDB may reassign when it is reopened.
func (t *tenantStore) resetStreams() {
	for st := range t.streams.Values {
		st.progress = progress{}
		st.hasConversion = false
		for i := range st.series {
			st.series[i].ref = 0
		}
	}
}

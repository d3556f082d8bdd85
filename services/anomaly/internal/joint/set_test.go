package joint

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/anomaly/multivariate"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	interval           = int64(10 * time.Second)
	faultFrom, faultTo = 300, 360
	rows               = 400
)

func timeOf(row int) int64 { return 1e18 + int64(row)*interval }

type fixture struct {
	*Set
	series    map[uint64]Series
	tenant    string
	now       int64
	anomalies map[string]*anomalyv1.Anomaly // by tenant and start
}

type gauge struct {
	name  string
	shard int
}

func (g gauge) ID() uint64            { return xxhash.Sum64String(fmt.Sprint(g)) }
func (g gauge) Name() string          { return g.name }
func (g gauge) Describe() Description { return Description{} }

func newFixture() *fixture {
	f := &fixture{series: map[uint64]Series{}, now: timeOf(0), anomalies: map[string]*anomalyv1.Anomaly{}}
	f.Set = New(Options{Method: multivariate.Mahalanobis, ResolveTimeout: time.Minute, TTL: time.Hour, Publish: func(tenant string, a *anomalyv1.Anomaly) {
		f.anomalies[fmt.Sprint(tenant, a.GetStartTime().GetSeconds())] = proto.CloneOf(a)
	}})
	return f
}

func (f *fixture) gauge(name string, shard int, at int64, value float64) {
	g := gauge{name, shard}
	f.series[g.ID()] = g
	f.Add(f.tenant, 0, g, []detect.Point{{At: at, Value: value}}, f.now)
	f.Flush(f.now)
}

// send delivers one point. All metrics follow one load, but m1 is mirrored during the fault.
func (f *fixture) send(metric, row int, offset time.Duration) {
	load := 30 * math.Sin(float64(row)/8)
	if metric == 1 && row >= faultFrom && row < faultTo {
		load = -load
	}

	noise := rand.New(rand.NewPCG(uint64(metric), uint64(row))).NormFloat64()
	f.gauge(fmt.Sprint("m", metric), 0, timeOf(row)+int64(offset), 100+load+noise)
}

func (f *fixture) live(rows int, send func(metric, row int, offset time.Duration)) {
	for row := range rows {
		f.now = timeOf(row)
		f.Maintain(f.now)

		for metric := range 3 {
			send(metric, row, 0)
		}
	}
}

func (f *fixture) requireFault(t *testing.T) (a *anomalyv1.Anomaly) {
	t.Helper()
	require.Len(t, f.anomalies, 1)

	for _, a = range f.anomalies {
		require.InDelta(t, timeOf(faultFrom+6), a.GetStartTime().AsTime().UnixNano(), float64(6*interval))
		require.Equal(t, "m1", a.GetContributions()[0].GetSeries().GetName())
	}
	return a
}

func TestReplayOneSeriesAtATimeMatchesLive(t *testing.T) {
	live, replay := newFixture(), newFixture()
	live.live(rows, live.send)

	for metric := range 3 {
		for row := range rows {
			replay.send(metric, row^1, 0) // out of order
		}
	}
	replay.Maintain(replay.now + maxWait)
	require.NotNil(t, live.requireFault(t).GetEndTime())
	require.True(t, proto.Equal(live.requireFault(t), replay.requireFault(t)))
	require.Zero(t, replay.buffered)
}

func TestRowsTolerateOffsetsAndAWrongTimestamp(t *testing.T) {
	f := newFixture()
	f.live(rows, func(metric, row int, _ time.Duration) {
		if metric == 0 && row == 100 {
			f.send(metric, row, 24*time.Hour)
		}
		f.send(metric, row, time.Duration(metric*300+row%7)*time.Millisecond)
	})
	f.requireFault(t)
}

func TestColumnsOfStoppedSeriesAreReused(t *testing.T) {
	f := newFixture()
	f.send(0, -1, 0)

	for metric := range 2 * maxColumns {
		f.send(10+metric, -1, 0)
	}
	f.live(rows, f.send)

	for _, e := range f.entities {
		require.Len(t, e.columns, maxColumns)
	}
	f.requireFault(t)
}

func TestMetricWithManySeriesDoesNotExcludeOthers(t *testing.T) {
	f := newFixture()
	f.live(rows, func(metric, row int, _ time.Duration) {
		for shard := 0; metric == 0 && row%50 == 0 && shard < 2*maxColumns; shard++ {
			f.gauge("wide", shard, timeOf(row), 1)
		}
		f.send(metric, row, 0)
	})
	f.requireFault(t)
}

func TestTenantsWithEqualResourcesAreSeparate(t *testing.T) {
	f := newFixture()
	f.live(rows, func(metric, row int, _ time.Duration) {
		f.tenant = fmt.Sprint(metric % 2)
		f.send(metric, row, 0)
	})
	require.Empty(t, f.anomalies)
}

func TestModelsAreBoundedAndReleased(t *testing.T) {
	f := newFixture()
	f.opts.Method = multivariate.SVMRBF
	for tenant := range maxModels + 10 {
		f.tenant = fmt.Sprint(tenant)
		f.send(0, 0, 0)
		f.send(1, 0, 0)
	}
	f.Maintain(f.now + maxWait)
	require.Equal(t, maxModels, f.models.Used())
	f.Maintain(f.now + int64(24*time.Hour))
	require.Zero(t, f.models.Used())
}

func TestIdleEntityEndsItsAnomalyAndExpires(t *testing.T) {
	f := newFixture()
	f.live(faultTo, f.send)
	require.Nil(t, f.requireFault(t).GetEndTime())
	f.Maintain(f.now + int64(2*time.Minute))
	require.NotNil(t, f.requireFault(t).GetEndTime())
	f.Maintain(f.now + int64(2*time.Hour))
	require.Empty(t, f.entities)
}

func TestRestoredSetContinuesItsAnomaly(t *testing.T) {
	want, f := newFixture(), newFixture()
	want.live(rows, want.send)
	f.live(rows, func(metric, row int, _ time.Duration) {
		if f.send(metric, row, 0); metric != 1 || row%110 != 0 {
			return
		}

		saved, err := f.Save("", 0)
		require.NoError(t, err)
		var file bytes.Buffer
		var loaded Snapshot
		require.NoError(t, gob.NewEncoder(&file).Encode(saved))
		require.NoError(t, gob.NewDecoder(&file).Decode(&loaded))

		f.Set = New(f.opts)
		require.NoError(t, f.Restore(&loaded, f.series, f.now))
	})
	require.True(t, proto.Equal(want.requireFault(t), f.requireFault(t)))
}

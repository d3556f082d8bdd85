package track

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// memoryStorage is a Storage that fails while its errors are set.
type memoryStorage struct {
	records        map[uint32][]byte
	last           uint32
	putErr, getErr error
}

func newMemoryStorage() *memoryStorage { return &memoryStorage{records: map[uint32][]byte{}} }

func (m *memoryStorage) Put(record []byte) (uint32, error) {
	if m.putErr != nil {
		return 0, m.putErr
	}
	m.last++
	m.records[m.last] = slices.Clone(record)
	return m.last, nil
}

func (m *memoryStorage) Get(slot uint32) ([]byte, error) { return m.existing(slot), m.getErr }

func (m *memoryStorage) Delete(slot uint32) {
	m.existing(slot)
	delete(m.records, slot)
}

func (m *memoryStorage) existing(slot uint32) []byte {
	if m.records[slot] == nil {
		panic("slot is free")
	}
	return m.records[slot]
}

// sliceSource is a Source of uncompressed points.
type sliceSource struct{ Points }

func (s *sliceSource) AppendAfter(dst Points, at int64) Points { return append(dst, s.After(at)...) }

func TestArrivalOrderDoesNotChangeAnomalies(t *testing.T) {
	found := 0
	rapid.Check(t, func(t *rapid.T) {
		cfg := Config{
			CheckpointPoints: 16, MaxPoints: 1000, Kind: detect.Rate, ResolveTimeout: time.Minute, TTL: 4 * time.Minute,
			ZeroFill: rapid.SampledFrom([]time.Duration{0, time.Minute, time.Hour}).Draw(t, "zero fill"),
			Options:  detect.DefaultOptions(), Workspace: NewWorkspace(newMemoryStorage()),
		}
		var points []detect.Point
		arrivals, at := map[int64][]detect.Point{}, 1000*step
		for range 12 {
			value := rapid.SampledFrom([]float64{20, 20, 200}).Draw(t, "value")
			exposure := rapid.SampledFrom([]float64{5, 5, 0.05}).Draw(t, "exposure")
			at += rapid.SampledFrom([]int64{0, 0, 3, 15, 60}).Draw(t, "gap") * step
			for range 15 {
				at += step
				p := detect.Point{At: at, Value: value, Weight: value * exposure, Exposure: exposure}
				arrival := at + rapid.Int64Range(-10, 100).Draw(t, "delay")*step
				points, arrivals[arrival] = append(points, p), append(arrivals[arrival], p)
			}
		}

		all, arrived := sliceSource{points}, Buffer{}
		ordered, delayed, end := New(&cfg, &all), New(&cfg, &arrived), at+100*step
		ordered.Advance(end)
		var final []Anomaly
		for now := 900 * step; now <= end; now += step {
			for _, p := range arrivals[now] {
				arrived.Replace(&delayed, p.At, p.At, []detect.Point{p})
			}
			delayed.Advance(now)
			final = append(final, delayed.Compact(now, func() {})...)
		}
		require.Equal(t, ordered.Anomalies(), append(final, delayed.Anomalies()...))
		require.NotZero(t, delayed.Final())
		require.Equal(t, all.After(delayed.Final()), arrived.AppendAfter(Points{}, delayed.Final()))

		found += len(final)
	})
	require.NotZero(t, found)
}

func gaugeConfig(storage Storage) *Config {
	return &Config{
		Workspace: NewWorkspace(storage), Kind: detect.Gauge, Options: detect.DefaultOptions(),
		CheckpointPoints: 64, MaxPoints: 100, ResolveTimeout: time.Minute,
	}
}

// dailyPoint returns the nth point of a gauge with a daily cycle and an interval of ten minutes.
func dailyPoint(n int) detect.Point {
	noise := rand.New(rand.NewPCG(uint64(n), 1)).NormFloat64()
	return detect.Point{At: int64(n) * int64(10*time.Minute), Value: 100 + 20*math.Sin(2*math.Pi*float64(n)/144) + noise}
}

func savedHead(t *Track) (out Snapshot) {
	t.SaveHead(&out)
	return out
}

func TestPackingDoesNotChangeATrack(t *testing.T) {
	packs := 0
	rapid.Check(t, func(t *rapid.T) {
		storage, source := newMemoryStorage(), &sliceSource{}
		cfg := gaugeConfig(storage)
		plain, packed := New(gaugeConfig(newMemoryStorage()), source), New(cfg, source)
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		for n := 1; n <= 600; n++ {
			p := dailyPoint(n)
			source.Points = append(source.Points, p)
			storage.putErr = nil
			switch random.IntN(200) {
			case 0:
				source.Points[n-1].Value *= 5
			case 1, 2:
				revised := &source.Points[max(0, n-20)]
				revised.Value++
				plain.Changed(revised.At)
				packed.Changed(revised.At)
			case 3, 4, 5, 6:
				storage.putErr = errors.New("disk is full")
			}

			plain.Advance(p.At)
			packed.Advance(p.At)
			require.ElementsMatch(t, plain.Compact(p.At, func() {}), packed.Compact(p.At, func() {}))
			require.Equal(t, plain.Final(), packed.Final())
			if !packed.CanPack() {
				continue
			}

			pack := packed.AppendPacked
			if random.IntN(30) == 0 {
				pack = packed.AppendEvicted
			}

			data := pack(nil)
			packed.Recycle()
			packed = New(cfg, source)
			packed.Unpack(data)
			packs++
		}
		require.Equal(t, savedHead(&plain).Detector, savedHead(&packed).Detector)

		packed.Release()
		require.Empty(t, storage.records)
	})
	require.NotZero(t, packs)
}

func TestPackedSizeLevelsOff(t *testing.T) {
	source := &sliceSource{}
	track := New(gaugeConfig(newMemoryStorage()), source)
	for n := 1; n <= 14*144; n++ {
		source.Points = append(source.Points, dailyPoint(n))
	}

	end := dailyPoint(14 * 144).At
	track.Advance(end)
	track.Compact(end, func() {})
	require.True(t, track.CanPack())
	require.Less(t, len(track.AppendPacked(nil)), 750)
	require.Less(t, len(track.AppendEvicted(nil)), 70)
}

func TestUnreadableCheckpointEndsItsAnomaly(t *testing.T) {
	storage, source := newMemoryStorage(), &sliceSource{}
	cfg := gaugeConfig(storage)
	cfg.CheckpointPoints = 16
	cfg.MaxPoints = 1

	for n := 1; n <= 130; n++ {
		p := dailyPoint(n)
		if n > 120 {
			p.Value *= 100
		}

		source.Points = append(source.Points, p)
	}

	track, end := New(cfg, source), dailyPoint(130).At
	track.Advance(end)
	track.Compact(end, func() {})
	require.Zero(t, track.Anomalies()[len(track.Anomalies())-1].End)

	storage.getErr = errors.New("disk error")
	track.Invalidate()
	track.Advance(end)
	require.ErrorIs(t, cfg.Workspace.TakeError(), storage.getErr)
	require.Equal(t, track.Final(), track.Anomalies()[len(track.Anomalies())-1].End)
	require.False(t, track.HasBaseline())
}

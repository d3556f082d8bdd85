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

func TestJudgedTimeIgnoresLatePoints(t *testing.T) {
	cfg := gaugeConfig(newMemoryStorage())
	cfg.Kind = detect.Rate
	cfg.ZeroFill = time.Hour
	cfg.TTL = time.Hour
	rate := func(window int64) detect.Point {
		return detect.Point{At: window * step, Value: float64(200 + window%7), Weight: float64(1000 + window%7*5), Exposure: 5}
	}

	track := New(cfg)
	for window := int64(1); window <= 50; window++ {
		track.Add(rate(window))
	}

	track.Advance(60 * step)
	require.True(t, track.HasOpenAnomaly())

	before := saved(&track)
	track.Add(rate(40))
	track.Add(rate(55))
	require.Equal(t, before, saved(&track))
}

func gaugeConfig(storage Storage) *Config {
	return &Config{
		Workspace: NewWorkspace(storage), Kind: detect.Gauge, Options: detect.DefaultOptions(),
		ResolveTimeout: time.Minute,
	}
}

// dailyPoint returns the nth point of a gauge with a daily cycle and an interval of ten minutes.
func dailyPoint(n int) detect.Point {
	noise := rand.New(rand.NewPCG(uint64(n), 1)).NormFloat64()
	return detect.Point{At: int64(n) * int64(10*time.Minute), Value: 100 + 20*math.Sin(2*math.Pi*float64(n)/144) + noise}
}

func saved(t *Track) (out Snapshot) {
	t.Save(&out)
	return out
}

func TestPackingDoesNotChangeATrack(t *testing.T) {
	packs := 0
	rapid.Check(t, func(t *rapid.T) {
		storage := newMemoryStorage()
		cfg := gaugeConfig(storage)
		plain, packed := New(gaugeConfig(newMemoryStorage())), New(cfg)
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		for n := 1; n <= 600; n++ {
			p := dailyPoint(n)
			storage.putErr = nil
			switch random.IntN(200) {
			case 0:
				p.Value *= 5
			case 1, 2, 3, 4:
				storage.putErr = errors.New("disk is full")
			}

			plain.Add(p)
			packed.Add(p)
			require.ElementsMatch(t, plain.Anomalies(), packed.Anomalies())

			plain.RemoveFinished()
			packed.RemoveFinished()
			if !packed.CanPack() {
				continue
			}

			pack := packed.AppendPacked
			if random.IntN(30) == 0 {
				pack = packed.AppendEvicted
			}

			data := pack(nil)
			packed.Recycle()
			packed = New(cfg)
			packed.Unpack(data)
			packs++
		}
		require.Equal(t, saved(&plain).Detector, saved(&packed).Detector)

		packed.Release()
		require.Empty(t, storage.records)
	})
	require.NotZero(t, packs)
}

func TestPackedSizeLevelsOff(t *testing.T) {
	track := New(gaugeConfig(newMemoryStorage()))
	for n := 1; n <= 14*144; n++ {
		track.Add(dailyPoint(n))
	}

	track.RemoveEnded()
	require.True(t, track.CanPack())
	require.Less(t, len(track.AppendPacked(nil)), 750)
	require.Less(t, len(track.AppendEvicted(nil)), 40)
}

func TestUnreadableBaselineIsLearnedAgain(t *testing.T) {
	storage := newMemoryStorage()
	cfg := gaugeConfig(storage)
	track := New(cfg)

	for n := 1; n <= 100; n++ {
		track.Add(dailyPoint(n))
	}

	track.RemoveEnded()
	evicted := track.AppendEvicted(nil)

	storage.getErr = errors.New("disk error")
	track = New(cfg)
	track.Unpack(evicted)
	require.ErrorIs(t, cfg.Workspace.TakeError(), storage.getErr)
	require.False(t, track.HasBaseline())

	for n := 101; n <= 150; n++ {
		track.Add(dailyPoint(n))
	}
	require.True(t, track.HasBaseline())
}

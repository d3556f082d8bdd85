package summary

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
)

func TestSamplesEqualAPlainCount(t *testing.T) {
	var (
		writers [2]Accumulator
		decoder Decoder
	)

	random := rand.New(rand.NewPCG(3, 4))

	// The windows span five partitions.
	for n := range uint64(600) {
		window := int64(n+1) * windowMillis
		want := map[Key]float64{}

		for writer := range writers {
			for range random.IntN(30) {
				key := Key{Step: Step{Name: strconv.Itoa(random.IntN(8))}}
				if random.IntN(2) == 0 {
					key.Measure = Charged
					key.Charge = Charge{Owner: "db", Client: "web"}
				}

				weight := []float64{1, 2.5, -1}[random.IntN(3)]
				writers[writer].Observe(NewSeries("tenant", &key), window, uint64(time.Millisecond), weight, id.Trace{1})

				if want[key] += weight; want[key] == 0 {
					delete(want, key)
				}
			}

			for _, b := range writers[writer].Flush(n + 1) {
				decoder.Add(uint64(writer), b)

				// A reader of the store gets the keys of a partition again with each scan.
				if b.Window == 0 {
					decoder.Add(uint64(writer), b)
				}
			}
		}

		got := map[Key]float64{}

		for _, s := range decoder.Take() {
			got[*s.Key] = s.Count
			require.Equal(t, window, s.Window)
			require.InDelta(t, s.Count/1000, s.Seconds, 1e-9)
		}

		require.Equal(t, want, got)
	}

	assert.Len(t, decoder.partitions, keptPartitions)
}

func TestDecoderSkipsDamagedBlocks(t *testing.T) {
	var a Accumulator

	for n := range 20 {
		a.Observe(NewSeries("tenant", &Key{Step: Step{Name: strconv.Itoa(n)}}), windowMillis, uint64(time.Second), 1, id.Trace{1})
	}

	blocks := a.Flush(1)
	random := rand.New(rand.NewPCG(5, 6))

	for range 2000 {
		var decoder Decoder

		for _, b := range blocks {
			b.Data = append([]byte{}, b.Data[:len(b.Data)-random.IntN(3)]...)
			b.Data[random.IntN(len(b.Data))] = byte(random.Uint32())
			decoder.Add(1, b)
		}

		assert.LessOrEqual(t, len(decoder.Take()), 20)
	}
}

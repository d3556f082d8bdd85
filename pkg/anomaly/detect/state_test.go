package detect

import (
	"math"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestRestoredSeriesGivesSameResults(t *testing.T) {
	for _, k := range []Kind{Untyped, Rate} {
		s, restored := newStream(k, 900), New(k, DefaultOptions())
		for i := range 1000 {
			p := s.next(sine(24).plus(float64(i / 400 * 900)))
			require.Equal(t, s.Add(p), restored.Add(p))
			if i%7 == 0 {
				data, err := restored.AppendBinary(nil)
				require.NoError(t, err)

				restored = New(k, DefaultOptions())
				require.NoError(t, restored.UnmarshalBinary(data))
			}
		}
		require.NotZero(t, s.Anomaly())
		require.Equal(t, s.Series, restored)
	}
}

func TestMalformedStateIsRejected(t *testing.T) {
	s := New(Gauge, DefaultOptions())
	data, err := s.AppendBinary(nil)
	require.NoError(t, err)
	require.Error(t, New(Rate, DefaultOptions()).UnmarshalBinary(data))

	for _, bad := range [][]byte{nil, data[:2], data[:len(data)-1], append(data, 0)} {
		require.Error(t, s.UnmarshalBinary(bad))
	}
}

func TestCloneIsIndependent(t *testing.T) {
	s := newStream(Gauge, 900)
	s.feed(200, sine(24))
	want, _ := s.AppendBinary(nil)
	clone := s.Clone()
	s.feed(200, stationary)

	got, _ := clone.AppendBinary(nil)
	require.Equal(t, want, got)
}

func TestStateSize(t *testing.T) {
	s := newStream(Gauge, 60)
	s.feed(30, sine(60))
	size := int(unsafe.Sizeof(*s.Series))
	require.Nil(t, s.forecaster.profiles)
	require.LessOrEqual(t, size, 1136)

	s.feed(1000, sine(60))

	for _, p := range s.forecaster.profiles {
		require.NotEmpty(t, p.means)
		size += int(unsafe.Sizeof(p)) + 4*(cap(p.means)+cap(p.spreads))
	}
	t.Logf("%d bytes, initially %d", size, unsafe.Sizeof(*s.Series))
	require.LessOrEqual(t, size, 2700)
	require.Zero(t, testing.AllocsPerRun(100, func() { s.feed(1, stationary) }))
}

func TestResultsAreFinite(t *testing.T) {
	values := rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{0, 1, 5e-324, math.MaxFloat64, -math.MaxFloat64}))
	rapid.Check(t, func(t *rapid.T) {
		s, at := New(Kind(rapid.IntRange(0, int(Untyped)).Draw(t, "kind")), DefaultOptions()), int64(0)
		for range 12 {
			value, gap := values.Draw(t, "value"), rapid.Int64Range(1, 1e15).Draw(t, "gap")
			for range rapid.IntRange(1, 40).Draw(t, "points") {
				at += gap
				r, a := s.Add(Point{At: at, Value: value}), s.Anomaly()
				if !finite(r.Score+r.Expected+r.Lower+r.Upper+a.Score+a.Scale+a.Confidence) || r.Score < 0 {
					t.Fatalf("result %+v, anomaly %+v", r, a)
				}
			}
		}
	})
}

func BenchmarkAdd(b *testing.B) {
	for name, points := range map[string]int{"new": 30, "seasonal": math.MaxInt} {
		b.Run(name, func(b *testing.B) {
			s := newStream(Untyped, 60)
			for b.Loop() {
				if s.feed(1, stationary); s.n%points == 0 {
					s.Series = New(Untyped, DefaultOptions())
				}
			}
		})
	}
}

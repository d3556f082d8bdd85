package detect

import (
	"math"
	"math/rand/v2"
	"reflect"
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
		require.Equal(t, encode(s.Series), encode(restored))
	}
}

func encode(s *Series) []byte {
	data, _ := s.AppendBinary(nil)
	return data
}

// The trimmed series is decoded into memory that another series has used, so a field that the
// encoding omits or a bin that Trim discards too early changes its results.
func TestTrimmedSeriesGivesSameResults(t *testing.T) {
	other := map[Kind][]byte{}
	for k := range Untyped + 1 {
		s := newStream(k, 900)
		s.feed(900, sine(24).plus(500))
		other[k] = encode(s.Series)
	}

	rapid.Check(t, func(t *rapid.T) {
		kind := Kind(rapid.IntRange(0, int(Untyped)).Draw(t, "kind"))
		s := newStream(kind, rapid.SampledFrom([]int64{300, 1700, 4000}).Draw(t, "interval"))
		period := rapid.Int64Range(0, 5*3600e9).Draw(t, "period")
		trimmed, original := New(kind, DefaultOptions()), New(kind, DefaultOptions())
		var until int64
		for range 12 {
			s.n += rapid.SampledFrom([]int{0, 0, 1, 70}).Draw(t, "gap")
			offset := rapid.SampledFrom([]float64{0, 0, 50, 900}).Draw(t, "offset")
			growth := rapid.SampledFrom([]float64{0, 0, 0, 1000}).Draw(t, "growth")
			for i := range 60 {
				p := s.next(sine(24).plus(offset + growth*float64(i)))
				if p.At > until {
					trimmed.Untrim(original)
				}
				if want, got := s.Add(p), trimmed.Add(p); want != got {
					t.Fatalf("got %+v, want %+v", got, want)
				}
				if trimmed.CanTrim() {
					trimmed.Untrim(original)
					original, until = trimmed.Clone(), p.At+period
					trimmed.Trim(until)
				}

				data := encode(trimmed)
				require.NoError(t, trimmed.UnmarshalBinary(other[kind]))
				require.NoError(t, trimmed.UnmarshalBinary(data))
			}
		}
		trimmed.Untrim(original)
		require.Equal(t, encode(s.Series), encode(trimmed))
	})
}

// The compact series is decoded into memory that a series with tails has used.
func TestCompactSeriesGivesSameResults(t *testing.T) {
	varying := newStream(Gauge, 30)
	varying.feed(100, stationary)
	other := encode(varying.Series)

	rapid.Check(t, func(t *rapid.T) {
		want, got := New(Gauge, DefaultOptions()), New(Gauge, DefaultOptions())
		var p Point

		for range 6 {
			p.Value = rapid.SampledFrom([]float64{0, 1, -7.3, 4e8}).Draw(t, "value")

			for range rapid.IntRange(1, 60).Draw(t, "points") {
				p.At += 30e9
				require.Equal(t, want.Add(p), got.Add(p))

				data := got.AppendCompact(nil)
				require.NoError(t, got.UnmarshalBinary(other))
				require.NoError(t, got.UnmarshalBinary(data))
			}
		}

		require.Equal(t, encode(want), encode(got))
	})
}

func TestCompactEncodingOmitsTailsOfConstantSeries(t *testing.T) {
	const tailBytes, flagBytes = 210, 1

	for _, value := range []float64{0, 1, 0.3, 4e8} {
		s := New(Untyped, DefaultOptions())
		for i := range int64(1000) {
			s.Add(Point{At: (i + 1) * 30e9, Value: value})
		}

		require.Len(t, s.AppendCompact(nil), len(encode(s))-tailBytes+flagBytes, "value %v", value)
	}
}

func TestLargestStateFitsMaxEncodedBytes(t *testing.T) {
	s := New(Ratio, Options{Silence: true})
	s.forecaster.first = new([warmUpPoints]float64)
	s.forecaster.allocate(cyclic, cycleBins, cycleBins)
	s.forecaster.allocate(daily, dailyBins, dailyBins)
	s.forecaster.allocate(weekly, weeklyBins, 0)
	fillNumbers(reflect.ValueOf(s))
	t.Log(len(encode(s)))
	require.LessOrEqual(t, len(encode(s)), MaxEncodedBytes)
}

// fillNumbers sets the signed numbers in v to values without zero bytes.
func fillNumbers(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		fillNumbers(reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Elem()) // permits setting unexported fields
	case reflect.Struct:
		for i := range v.NumField() {
			fillNumbers(v.Field(i).Addr())
		}
	case reflect.Array:
		for i := range v.Len() {
			fillNumbers(v.Index(i))
		}
	case reflect.Int32, reflect.Int64:
		v.SetInt(-1 - rand.Int64())
	case reflect.Float32, reflect.Float64:
		v.SetFloat(math.Pi)
	}
}

func TestEncodedSize(t *testing.T) {
	s := newStream(Untyped, 30)
	s.feed(40, stationary)
	young := len(encode(s.Series))
	s.feed(3000, stationary)
	s.Trim(s.LastAt() + 6000e9)
	old := len(encode(s.Series))

	t.Logf("%d bytes, initially %d", old, young)
	require.LessOrEqual(t, young, 500)
	require.LessOrEqual(t, old, 660)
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
	require.LessOrEqual(t, size, 2800)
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

func BenchmarkEncodeAndDecode(b *testing.B) {
	s := newStream(Untyped, 30)
	s.feed(40, stationary)
	var data []byte
	for b.Loop() {
		data, _ = s.AppendBinary(data[:0])
		if err := s.UnmarshalBinary(data); err != nil {
			b.Fatal(err)
		}
	}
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

package alert

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// fillRandomly sets every field below v to a random value. Lists and maps get at least one element, and texts are
// seldom valid UTF-8.
func fillRandomly(t *testing.T, v reflect.Value, random *rand.Rand) {
	switch kind := v.Kind(); {
	case v.CanInt():
		v.SetInt(int64(random.Uint64()))
	case v.CanUint():
		v.SetUint(random.Uint64())
	case v.CanFloat():
		v.SetFloat(random.NormFloat64())
	case kind == reflect.Bool:
		v.SetBool(random.IntN(2) == 0)
	case kind == reflect.String:
		var text []byte

		fillRandomly(t, reflect.ValueOf(&text).Elem(), random)
		v.SetString(string(text))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(t, v.Elem(), random)
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			require.True(t, field.IsExported(), "%s.%s cannot be checked", v.Type(), field.Name)
			fillRandomly(t, value, random)
		}
	case kind == reflect.Slice, kind == reflect.Array:
		if kind == reflect.Slice {
			length := 1 + random.IntN(3)
			v.Set(reflect.MakeSlice(v.Type(), length, length))
		}

		for i := range v.Len() {
			fillRandomly(t, v.Index(i), random)
		}
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))

		for range 1 + random.IntN(3) {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fillRandomly(t, key, random)
			fillRandomly(t, value, random)
			v.SetMapIndex(key, value)
		}
	default:
		t.Fatalf("cannot fill a %s", v.Type())
	}
}

func TestEncodingKeepsEveryField(t *testing.T) {
	for seed := range uint64(50) {
		want := new(Update)
		fillRandomly(t, reflect.ValueOf(want).Elem(), rand.New(rand.NewPCG(seed, 0)))

		data, err := want.Encode()
		require.NoError(t, err)

		update, err := DecodeUpdate(data)
		require.NoError(t, err)
		require.Equal(t, want, update, "seed %d: add the field to encoding.go", seed)

		data, err = EncodeList(want.Alerts)
		require.NoError(t, err)

		alerts, err := DecodeList(data)
		require.NoError(t, err)
		require.Equal(t, want.Alerts, alerts, "seed %d", seed)
	}
}

func TestEncodingKeepsEmptyValues(t *testing.T) {
	for name, want := range map[string]*Update{
		"no graph":       {Time: 5000},
		"an empty graph": {Time: 5000, Graph: Graph{}},
		"an empty alert": {Time: 5000, Alerts: []*Alert{{}}, Graph: Graph{"": {}}},
	} {
		data, err := want.Encode()
		require.NoError(t, err, name)

		got, err := DecodeUpdate(data)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
}

func TestDecodingRejectsTruncatedData(t *testing.T) {
	data, err := EncodeList([]*Alert{{Statement: "All requests fail."}})
	require.NoError(t, err)

	_, err = DecodeList(data[:len(data)-1])
	require.ErrorContains(t, err, "decode alerts")
}

package cases

import (
	"encoding/binary"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShiftPreservesNanoseconds(t *testing.T) {
	text := `{"a": 1767225600000000123, "b": "1767225610000000000", "c": 1767225600000, "d": "7258118400000000000", "e": "0"}`
	want := `{"a": 1767225660000000123, "b": "1767225670000000000", "c": 1767225600000, "d": "7258118400000000000", "e": "0"}`
	require.Equal(t, want, string(shiftJSON([]byte(text), time.Minute)))

	b := append([]byte{0x39}, binary.LittleEndian.AppendUint64(nil, t0+5)...)
	require.Equal(t, uint64(t0+5)+uint64(time.Minute), binary.LittleEndian.Uint64(shiftProto(b, time.Minute)[1:]))
}

func TestNumbersAreComparedExactly(t *testing.T) {
	require.True(t, same("9223372036854775807", json.Number("9223372036854775807")))
	require.False(t, same("9223372036854775807", json.Number("9223372036854775808")))
	require.True(t, same(1.5, json.Number("1.5")))
	require.True(t, same([]any{}, []any{}))
}

func TestUnknownCheckFails(t *testing.T) {
	r := &run{scenario: &scenario{}}
	require.NotEmpty(t, r.checkOutcome(t.Context(), outcome{"no_such_check": true}))
	require.NotEmpty(t, r.assert(t.Context(), invariants, "no_such_check"))
	var v verdict
	v.add("", []error{unknown("check x"), notExposed("field y")})
	require.Len(t, v.Failures, 2)
}

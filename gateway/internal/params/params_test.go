package params_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/gateway/internal/params"
)

func TestDefaults(t *testing.T) {
	v := params.Values{Values: url.Values{"end": {""}}}
	now := time.Unix(1_700_000_000, 0)
	require.Equal(t, now, v.Unix("end", time.Second, now), "empty means absent")
	require.Equal(t, time.Hour, v.Units("lookback", time.Millisecond, time.Hour))
	require.Equal(t, 20, v.Number("limit", 20))
	require.Zero(t, v.Time("start"))
	require.Zero(t, v.Duration("minDuration"))
	require.False(t, v.Bool("raw"))
	require.NoError(t, v.Err())
}

func TestParse(t *testing.T) {
	v := params.Values{Values: url.Values{
		"end": {"1700000000000001"}, "lookback": {"1500"}, "limit": {"7"}, "start": {"2026-01-02T15:04:05 02:00"},
		"minDuration": {"1.5s"}, "raw": {"true"},
	}}
	require.Equal(t, time.Unix(1_700_000_000, 1000), v.Unix("end", time.Microsecond, time.Time{}))
	require.Equal(t, 1500*time.Millisecond, v.Units("lookback", time.Millisecond, 0))
	require.Equal(t, 7, v.Number("limit", 20))
	require.True(t, time.Date(2026, 1, 2, 13, 4, 5, 0, time.UTC).Equal(v.Time("start")), "an unescaped plus decodes to a space")
	require.Equal(t, 1500*time.Millisecond, v.Duration("minDuration"))
	require.True(t, v.Bool("raw"))
	require.NoError(t, v.Err())
}

func TestErrorsNameParameter(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		read func(v *params.Values)
	}{
		"time overflow":           {"9223372036854775807", func(v *params.Values) { v.Unix("it", time.Second, time.Time{}) }},
		"negative number":         {"-1", func(v *params.Values) { v.Units("it", time.Second, 0) }},
		"zero limit":              {"0", func(v *params.Values) { v.Number("it", 20) }},
		"limit overflow":          {"4294967297", func(v *params.Values) { v.Number("it", 20) }},
		"date without time":       {"2026-01-02", func(v *params.Values) { v.Time("it") }},
		"a duration with no unit": {"15", func(v *params.Values) { v.Duration("it") }},
		"invalid boolean":         {"maybe", func(v *params.Values) { v.Bool("it") }},
	} {
		t.Run(name, func(t *testing.T) {
			v := params.Values{Values: url.Values{"it": {c.text}}}
			c.read(&v)
			require.ErrorContains(t, v.Err(), `it: "`+c.text+`", want `)
		})
	}
}

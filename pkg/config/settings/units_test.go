package settings_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestDurationSyntax(t *testing.T) {
	for text, want := range map[string]string{
		"7d": "7d", "168h": "7d", "2w": "14d", "1y": "365d", "1d12h": "1d12h", "1.5h": "1h30m", "60s": "1m",
		"1.5s": "1s500ms", "250us": "250µs", "0": "0s", "-1s": "-1s",
	} {
		d, err := settings.ParseDuration(text)
		require.NoError(t, err)
		require.Equal(t, want, settings.FormatDuration(d), text)
	}

	for _, text := range []string{"", "7", "d", "1.5d", "7 days", "999y"} {
		_, err := settings.ParseDuration(text)
		require.ErrorContains(t, err, "expected a duration such as", text)
	}
}

func TestSizeSyntax(t *testing.T) {
	for text, want := range map[string]settings.Bytes{
		"0": 0, "4096": 4096, "010": 10, "1B": 1, "2GiB": 2 << 30, "2Gi": 2 << 30, "2 gib": 2 << 30, "1.5GiB": 1536 << 20,
		"2GB": 2e9, "2G": 2e9, "1KB": 1000, "0.1KiB": 102, "9007199254740993": 1<<53 + 1,
	} {
		got, err := settings.ParseBytes(text)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}

	for _, text := range []string{"", "GiB", "-1", "1,5GB", "2GiBs", "1e3", "8EiB"} {
		_, err := settings.ParseBytes(text)
		require.Error(t, err, text)
	}

	for size, want := range map[settings.Bytes]string{0: "0", 1025: "1025B", 1536 << 20: "1536MiB", 4e9: "4GB", 20 << 30: "20GiB"} {
		require.Equal(t, want, size.String())
	}
}

func TestFormattedValuesParseExactly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64().Draw(t, "ns")).Truncate(rapid.SampledFrom([]time.Duration{1, time.Millisecond, time.Hour}).Draw(t, "unit"))
		parsed, err := settings.ParseDuration(settings.FormatDuration(d))
		require.NoError(t, err)
		require.Equal(t, d, parsed)

		b := settings.Bytes(rapid.Int64Range(0, 1<<32).Draw(t, "n") * rapid.SampledFrom([]int64{1, 1e6, 1 << 30}).Draw(t, "factor"))
		size, err := settings.ParseBytes(b.String())
		require.NoError(t, err)
		require.Equal(t, b, size)
	})
}

func TestRangeErrorsUseUnits(t *testing.T) {
	require.EqualError(t, settings.CheckRange("ttl", 0, time.Minute, 168*time.Hour), "ttl must be between 1m and 7d, got 0s")
	require.EqualError(t, settings.CheckMin("size", settings.Bytes(5), 64<<20), "size must be at least 64MiB, got 5B")
}

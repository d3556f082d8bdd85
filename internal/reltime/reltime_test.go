package reltime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, 1, 9, 12, 0, 0, 0, time.UTC)

	for text, want := range map[string]time.Duration{
		"now":                         0,
		"now-7d1h":                    -169 * time.Hour,
		"now+30m":                     30 * time.Minute,
		"2026-01-09T13:00:00.5+01:00": time.Second / 2,
	} {
		got, err := Parse(text, now)
		require.NoError(t, err, text)
		require.Equal(t, want, got.Sub(now), text)
	}

	for _, text := range []string{"", "now-", "now-2", "now12h", "now--2h", "2h", "2026-01-09"} {
		_, err := Parse(text, now)
		require.ErrorIs(t, err, errSyntax, text)
	}
}

package errorgroup

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyVaryingWordsAndIDsAreWildcards(t *testing.T) {
	want := map[string]string{
		"no wallet for user ann":                  "no wallet for user <*>",
		"no wallet for user bob":                  "no wallet for user <*>",
		"no wallet for user eve\n  at wallet.go":  "no wallet for user <*>",
		"connect ECONNREFUSED 10.0.0.5:6379":      "connect ECONNREFUSED 10.0.0.5:6379",
		"HTTP 500":                                "HTTP 500",
		"HTTP 503":                                "HTTP 503",
		"decode record c6a1f79e: facade is empty": "decode record <*>: facade is empty",
	}

	var messages []string
	for message := range want {
		messages = append(messages, message)
	}

	require.Equal(t, want, Patterns(messages))
}

func TestCovers(t *testing.T) {
	require.True(t, Covers("no wallet for user <*>", "no wallet for user zoe"))
	require.True(t, Covers("decode record <*>: empty", "decode record 0badc0de: empty"))
	require.False(t, Covers("processor error 1042", "processor error 9001"))
	require.False(t, Covers("processor error 1042", "processor error <*>"))
	require.False(t, Covers("processor error <*>", "processor error"))
}

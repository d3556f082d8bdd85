package errorgroup

import (
	"fmt"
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

func TestVariablePortKeepsTheRemoteAddress(t *testing.T) {
	const format = "read tcp 10.0.0.4:%d->%s: i/o timeout"

	var messages []string
	for _, port := range []int{51234, 40001, 33333} {
		messages = append(messages, fmt.Sprintf(format, port, "10.0.0.5:6379"))
	}

	pattern := Patterns(messages)[messages[0]]
	require.Equal(t, "read tcp 10.0.0.4:<*>->10.0.0.5:6379: i/o timeout", pattern)
	require.True(t, Covers(pattern, pattern))
	require.True(t, Covers(pattern, fmt.Sprintf(format, 60000, "10.0.0.5:6379")))
	require.False(t, Covers(pattern, fmt.Sprintf(format, 60000, "10.0.9.77:5432")))
}

func TestCovers(t *testing.T) {
	require.True(t, Covers("no wallet for user <*>", "no wallet for user zoe"))
	require.True(t, Covers("decode record <*>: empty", "decode record 0badc0de: empty"))
	require.False(t, Covers("processor error 1042", "processor error 9001"))
	require.False(t, Covers("processor error 1042", "processor error <*>"))
	require.False(t, Covers("processor error <*>", "processor error"))
}

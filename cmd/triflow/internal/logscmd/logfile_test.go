package logscmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStackTraceIsOneRecord(t *testing.T) {
	want := []string{
		"a.IOException: closed\n\tat a.B.c(B.java:1)\nCaused by: a.E\n\t... 3 more",
		"failed\nTraceback (most recent call last):\n  File \"a.py\"\nKeyError: 'a'",
		"panic: closed\ngoroutine 1 [running]:\nmain.f(0x1)\n\t/a.go:3",
		"Error: no file\n    at f (a.js:1:2) {\n  errno: -2\n}",
		"ready",
		" 9 workers",
	}
	var got []string
	require.NoError(t, readRecords(strings.NewReader(strings.Join(want, "\r\n\n")), func(_ int, text string) error {
		got = append(got, text)
		return nil
	}))
	require.Equal(t, want, got)
}

func TestErrorNamesLine(t *testing.T) {
	for _, bad := range []string{"\xff", "a\x00", strings.Repeat("a", maxBytes)} {
		err := readRecords(strings.NewReader("ok\n\n"+bad+"\n"), func(int, string) error { return nil })
		require.Regexp(t, "^line 3: (the text has another encoding|must be shorter)", err)
	}
}

func TestUTF16IsDecoded(t *testing.T) {
	var got []string

	require.NoError(t, readRecords(strings.NewReader("\xff\xfeZ\x00\xfc\x00\r\x00\n\x00b\x00"), func(_ int, text string) error {
		got = append(got, text)
		return nil
	}))
	require.Equal(t, []string{"Zü", "b"}, got)
}

func TestCarriageReturnEndsALineOnlyInAFileWithoutLineFeeds(t *testing.T) {
	long := strings.Repeat("a", maxBytes/2)

	for input, want := range map[string][]string{
		"a\rb\r":                         {"a", "b"},
		long + "\r" + long + "\r" + long: {long, long, long},
		"10%\r99%\nb\n":                  {"10%\r99%", "b"},
	} {
		var got []string

		require.NoError(t, readRecords(strings.NewReader(input), func(_ int, text string) error {
			got = append(got, text)
			return nil
		}))
		require.Equal(t, want, got)
	}
}

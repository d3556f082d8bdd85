package otlpfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// line returns a JSON request whose span starts at the given time.
func line(unixNano int) string {
	return "{" + strings.Replace(spansJSON, `"10"`, fmt.Sprintf(`"%d"`, unixNano), 1) + "}\n"
}

func message(unixNano int) string {
	requests, _ := readAll([]byte(line(unixNano)))
	return string(requests[0].Body)
}

func frame(content string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(content)))) + content
}

func gzipStream(content string) string { return string(gzipped([]byte(content))) }

// zstdStream returns a frame of raw blocks without a content size, which zstd omits for a pipe (RFC 8878).
func zstdStream(windowLog byte, blocks ...string) string {
	b := append([]byte(zstdMagic), 0, (windowLog-10)<<3)

	for i, block := range blocks {
		header := len(block) << 3
		if i == len(blocks)-1 {
			header |= 1
		}

		b = append(b, byte(header), byte(header>>8), byte(header>>16))
		b = append(b, block...)
	}
	return string(b)
}

func readTimes(file string) (times []int, warnings []string, err error) {
	warnings, err = NewReader(func(r Request) error {
		times = append(times, int(r.FirstUnixNano()))
		return nil
	}).Read(iotest.HalfReader(strings.NewReader(file)))
	return times, warnings, err
}

func TestDamagedRecordIsSkipped(t *testing.T) {
	one, two, other := frame(message(1)), frame(message(2)), frame(message(9))
	afterOne := fmt.Sprintf("^byte %d: skipped ", len(one))
	zeros := strings.Repeat("\x00", 101)
	cut := func(s string, n int) string { return s[:len(s)-n] }

	for name, test := range map[string]struct{ file, warnings string }{
		"first line":           {file: line(9)[5:] + line(1) + line(2), warnings: `^line 1: skipped \d+ bytes.*$`},
		"middle line":          {file: line(1) + line(9)[:9] + "\n" + line(2), warnings: "^line 2: skipped 10 bytes.*$"},
		"last line":            {file: line(1) + line(2) + line(9)[:9], warnings: "^line 3: skipped 9 bytes.*$"},
		"wrong type":           {file: line(1) + `{"resourceSpans":3}` + line(2), warnings: "^line 2: skipped an invalid record.*$"},
		"indented document":    {file: line(1) + "{\n \"a\": [\n  {},\n" + line(2), warnings: "^line 2: skipped 16 bytes.*$"},
		"byte order mark":      {file: "\ufeff" + line(1) + line(2), warnings: "^$"},
		"compressed UTF-16":    {file: gzipStream("\xff\xfe" + strings.Join(strings.Split(line(1)+line(2), ""), "\x00") + "\x00"), warnings: "^$"},
		"Windows-1252":         {file: line(1) + "{\n\"a\": \"\xfc\"," + line(2)[1:], warnings: "^line 3: replaced characters .* save it as UTF-8$"},
		"zeros before lines":   {file: zeros + line(1) + line(2), warnings: "^$"},
		"zeros before frames":  {file: zeros + one + two, warnings: "^$"},
		"zeros before zstd":    {file: zeros + zstdStream(10, line(1), line(2)), warnings: "^$"},
		"zeros between lines":  {file: line(1) + zeros + line(2), warnings: "skipped 101 bytes: unexpected zero bytes$"},
		"zeros between frames": {file: one + zeros + two, warnings: afterOne + "101 bytes.*$"},
		"first frame":          {file: other[9:] + one + two, warnings: "^byte 0: skipped"},
		"last frame":           {file: one + two + other[:9], warnings: "skipped 9 bytes: length .* exceeds the remaining"},
		"length too large":     {file: one + "\xff" + other[1:] + two, warnings: afterOne + ".*exceeds the limit.*$"},
		"length too small":     {file: one + "\x00\x00\x00\x05" + other[4:] + two, warnings: afterOne + ".*$"},
		"frame content":        {file: one + frame("\x0a\xff") + two, warnings: afterOne + "6 bytes.*$"},
		"compressed frame":     {file: one + frame(gzipStream(line(9)))[:30] + frame(gzipStream(line(2))), warnings: afterOne + "30 bytes.*$"},
		"unframed protobuf":    {file: message(1) + message(2) + message(9)[:9], warnings: `^byte \d+: skipped 9 bytes.*$`},
		"compressed line":      {file: gzipStream(line(1) + "?\n" + line(2)), warnings: "^line 2 after decompression: skipped 2 bytes.*$"},
		"truncated gzip":       {file: cut(gzipStream(line(1)+line(2)), 4), warnings: `^byte \d+: skipped the rest .* unexpected EOF$`},
		"truncated zstd":       {file: cut(zstdStream(10, line(1), line(2), line(9)), 4), warnings: `^byte \d+: skipped the rest .* unexpected EOF$`},
		"checksum":             {file: cut(gzipStream(line(1)), 8) + "12345678" + gzipStream(line(2)), warnings: "may have wrong values$"},
		"between streams":      {file: zstdStream(10, line(1)) + "other data" + zstdStream(10, line(2)), warnings: "skipped the rest"},
	} {
		t.Run(name, func(t *testing.T) {
			times, warnings, err := readTimes(test.file)
			require.NoError(t, err)
			require.Equal(t, []int{1, 2}, times)
			require.Regexp(t, test.warnings, strings.Join(warnings, "\n"))
		})
	}
}

func TestInvalidItemHasItsPosition(t *testing.T) {
	const invalid = `{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"01","spanId":"0102030405060708"}]}]}]}`

	for file, want := range map[string]string{
		line(1) + invalid:               "(line 2)",
		frame(line(1)) + frame(invalid): fmt.Sprintf("(byte %d)", len(frame(line(1)))),
	} {
		requests, err := readAll([]byte(file))
		require.NoError(t, err)
		require.Contains(t, requests[1].Rejected[0].Text, want)
	}
}

func TestCutAtAnyOffsetKeepsOtherRecords(t *testing.T) {
	for name, encode := range map[string]func(int) string{
		"lines":           func(n int) string { return "\n" + line(n) },
		"continued lines": line,
		"protobuf frames": func(n int) string { return frame(message(n)) },
		"JSON frames":     func(n int) string { return frame(line(n)) },
		"zstd frames":     func(n int) string { return frame(zstdStream(10, line(n))) },
	} {
		one, two, damaged := encode(1), encode(2), encode(9)

		for n := range len(damaged) {
			for _, file := range []string{damaged[n:] + one + two, one + damaged[:n] + two, one + two + damaged[:n]} {
				times, _, err := readTimes(file)
				require.NoError(t, err, "%s: %q", name, file)
				require.Subset(t, times, []int{1, 2}, "%s: %q", name, file)
			}
		}
	}
}

func TestInvalidElementOfExportIsSkipped(t *testing.T) {
	const trace = `{"processes":{},"spans":[{"traceID":"1","spanID":"1","startTime":1}]}`

	times, warnings, err := readTimes(`{"data":[3,` + trace + `,4]}`)
	require.NoError(t, err)
	require.Equal(t, []int{1000}, times)
	require.Contains(t, warnings[0], "2 of 3 elements are invalid, such as element 1")
}

func TestInvalidZipkinSpanIsReported(t *testing.T) {
	requests, err := readAll([]byte(`[[{"traceId":"a1","id":"?"}],[],[{"traceId":"a2","id":"a2","timestamp":1,"duration":1}]]`))
	require.NoError(t, err)
	require.Len(t, requests, 2)
	require.Len(t, requests[0].Rejected, 1)
	require.EqualValues(t, 1000, requests[1].FirstUnixNano())
}

func TestWarningsAreBounded(t *testing.T) {
	times, warnings, err := readTimes(gzipStream(strings.Repeat(line(1)+"?\n", 200)) + "other data")
	require.NoError(t, err)
	require.Len(t, times, 200)
	require.Len(t, warnings, maxWarnings+2)
	require.Contains(t, warnings[maxWarnings], "compressed stream")
	require.Equal(t, "skipped damaged data at 195 more positions", warnings[maxWarnings+1])
}

func TestErrorsOfFileAndVisitorAreNotDamage(t *testing.T) {
	failure := errors.New("input/output error")

	for _, file := range []string{line(1), message(1), frame(message(1)), gzipStream(line(1))} {
		_, err := NewReader(func(Request) error { return failure }).Read(strings.NewReader(file))
		require.Equal(t, failure, err)

		_, err = NewReader(func(Request) error { return nil }).Read(io.MultiReader(strings.NewReader(file), iotest.ErrReader(failure)))
		require.Equal(t, failure, err)
	}
}

func TestZstdWindowLimit(t *testing.T) {
	const longWindowLog = 27 // the default of zstd --long

	times, warnings, err := readTimes(zstdStream(longWindowLog, line(1)))
	require.NoError(t, err)
	require.Empty(t, warnings)
	require.Equal(t, []int{1}, times)

	require.False(t, exceedsWindow([]byte(zstdStream(31, line(1)))))

	_, _, err = readTimes(zstdStream(32, line(1)))
	require.ErrorContains(t, err, "zstd window size exceeds the limit of 2 GiB")
}

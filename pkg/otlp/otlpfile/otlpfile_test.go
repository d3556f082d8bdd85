package otlpfile

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
)

const (
	spansJSON = `"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"5b8efff798038103d269b633813fc60c",` +
		`"spanId":"00000000000000a1","name":"get","startTimeUnixNano":"10","endTimeUnixNano":"20"}]}]}]`
	logsJSON    = `"resource_logs":[{"scopeLogs":[{"logRecords":[{"observedTimeUnixNano":"11","body":{"stringValue":"ok"}}]}]}]`
	metricsJSON = `"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"m","sum":{"dataPoints":[{"timeUnixNano":"12","asInt":"1"}]}}]}]}]`
	jsonLines   = "{" + spansJSON + "}\n{}\n{" + logsJSON + "}\n{" + metricsJSON + "}\n"
)

func gzipped(b []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write(b)
	w.Close()
	return out.Bytes()
}

func readAll(file []byte) (requests []Request, err error) {
	err = Read(bytes.NewReader(file), func(r Request) error {
		requests = append(requests, r)
		return nil
	})
	return requests, err
}

func TestFormatsGiveSameRequests(t *testing.T) {
	want, err := readAll([]byte(jsonLines))
	require.NoError(t, err)
	require.Len(t, want, 3)
	var framed []byte
	for i, r := range want {
		require.Equal(t, otlp.Signal(i), r.Signal)
		require.EqualValues(t, 10+i, r.FirstUnixNano())
		got, err := readAll(r.Body)
		require.NoError(t, err)
		require.Equal(t, []Request{r}, got)
		framed = append(binary.BigEndian.AppendUint32(framed, uint32(len(r.Body))), r.Body...)
	}

	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)

	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes([]byte(jsonLines))
	require.NoError(t, err)

	for name, file := range map[string][]byte{
		"UTF-16":       utf16,
		"one document": []byte("\n{" + metricsJSON + "," + logsJSON + "," + spansJSON + "}"),
		"framed":       framed,
		"gzip":         gzipped([]byte(jsonLines)),
		"zstd":         encoder.EncodeAll(framed, nil),
	} {
		got, err := readAll(file)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
}

func TestReadRejectsAnyDamage(t *testing.T) {
	for want, file := range map[string]string{
		"line 4: unexpected EOF":             jsonLines[:len(jsonLines)-9],
		"line 5: not an OTLP export request": jsonLines + `{"level":"info"}`,
		"decompress: unexpected EOF":         string(gzipped([]byte(jsonLines))[:60]),
		"byte 0: length 9 exceeds":           "\x00\x00\x00\x09\x0a",
		"byte 6: length prefix truncated":    "\x00\x00\x00\x02\x0a\x00\x00",
		"decompress: gzip: invalid header":   string(gzipped([]byte(jsonLines))) + "other content",
		"unknown format":                     "# Notes\n",
	} {
		_, err := readAll([]byte(file))
		require.ErrorContains(t, err, want)
	}
}

func TestErrorForOtherEncodingNamesUTF8(t *testing.T) {
	for name, e := range map[string]encoding.Encoding{
		"UTF-16LE without a byte order mark": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		"UTF-16BE without a byte order mark": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		"UTF-32LE without a byte order mark": utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM),
		"UTF-32BE without a byte order mark": utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM),
		"UTF-32LE":                           utf32.UTF32(utf32.LittleEndian, utf32.UseBOM),
		"UTF-32BE":                           utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
	} {
		file, err := e.NewEncoder().Bytes([]byte(jsonLines))
		require.NoError(t, err)

		_, err = readAll(file)
		require.ErrorIs(t, err, ErrNoValidRecord, name)
		require.ErrorContains(t, err, "save it as UTF-8", name)
	}

	_, err := readAll([]byte(jsonLines[:9]))
	require.ErrorIs(t, err, ErrNoValidRecord)
	require.NotContains(t, err.Error(), "UTF-8")
}

func TestSizeLimitAppliesToEachMessage(t *testing.T) {
	r := NewReader(func(Request) error { return nil })
	r.maxBytes = 1000
	walk := func(file string) error {
		_, err := r.Read(bytes.NewReader(gzipped([]byte(file))))
		return err
	}

	require.NoError(t, walk(strings.Repeat(jsonLines, 100)))
	require.NoError(t, walk(strings.Repeat("\x00\x00\x00\x02\x0a\x00", 1000)))
	require.ErrorIs(t, walk(jsonLines+`["`+strings.Repeat("a", 3000)+`"]`), ErrTooLarge)
	require.ErrorIs(t, walk(strings.Repeat("\x0a\x02\x12\x00", 1000)), ErrTooLarge)
	require.ErrorContains(t, walk("\x00\x00\x10\x00"), "length 4096 exceeds the limit")
}

func TestProtobufThatBeginsLikeJSON(t *testing.T) {
	lengths := map[byte]bool{}

	for size := range 100 {
		want, err := readAll([]byte("{" + strings.Replace(spansJSON, "get", strings.Repeat("a", size), 1) + "}"))
		require.NoError(t, err)

		got, err := readAll(want[0].Body)
		require.NoError(t, err)
		require.Equal(t, want, got)

		lengths[want[0].Body[1]] = true
	}

	require.True(t, lengths['{'] && lengths['['])
}

func TestInvalidItemIsReported(t *testing.T) {
	requests, err := readAll([]byte(strings.Replace(jsonLines, "5b8e", "", 1)))
	require.NoError(t, err)
	require.Len(t, requests[0].Rejected, 1)
}

func FuzzRead(f *testing.F) {
	f.Add([]byte(jsonLines))
	f.Add([]byte("\x0a\x06\x12\x04\x12\x02\x0a\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		requests, _ := readAll(b)
		for _, r := range requests {
			r.FirstUnixNano()
			require.NoError(t, new(otlp.Request).Scan(r.Signal, r.Body, nil))
		}
	})
}

func TestBase64IDsGiveTheRequestOfHexIDs(t *testing.T) {
	const format = `{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":%[1]q,"spanId":%[2]q,"parentSpanId":%[3]q,` +
		`"links":[{"traceId":%[1]q,"spanId":%[3]q}],"startTimeUnixNano":"10","endTimeUnixNano":"20"}]}]}],` +
		`"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"11","traceId":%[1]q,"spanId":%[2]q}]}]}]}`

	rapid.Check(t, func(t *rapid.T) {
		id := func(size int) []byte { return rapid.SliceOfN(rapid.ByteRange(1, 255), size, size).Draw(t, "id") }
		trace, span, parent := id(16), id(8), id(8)

		read := func(encode func([]byte) string) []Request {
			requests, err := readAll(fmt.Appendf(nil, format, encode(trace), encode(span), encode(parent)))
			require.NoError(t, err)
			require.Len(t, requests, 2)
			return requests
		}

		require.Equal(t, read(hex.EncodeToString), read(base64.StdEncoding.EncodeToString))
	})
}

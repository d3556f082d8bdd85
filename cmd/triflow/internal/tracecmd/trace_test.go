package tracecmd

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

var triflow = clitest.Run[struct {
	Trace Trace `cmd:""`
}]

// To regenerate the golden files, run: go test ./cmd/triflow -run Trace -update
var update = flag.Bool("update", false, "write the golden files")

func golden(t *testing.T, name, got string) {
	t.Helper()

	path := filepath.Join("testdata", name)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(got), 0o600))
	}

	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), got)
}

func TestTracePrintsAnalysis(t *testing.T) {
	code, stdout, stderr := triflow("trace", "testdata/checkout.json")
	require.Zero(t, code, stderr)
	golden(t, "checkout.txt", stdout)
}

func TestTracePrintsSlowestAndSummary(t *testing.T) {
	code, stdout, stderr := triflow("trace", "--traces", "1", "--lines", "2", "testdata/before.json", "testdata/checkout.json")
	require.Zero(t, code, stderr)
	golden(t, "two.txt", stdout)
}

func TestTraceComparesTwoTraces(t *testing.T) {
	code, stdout, stderr := triflow("trace", "testdata/checkout.json", "--traces", "0", "--against", "testdata/before.json")
	require.Zero(t, code, stderr)
	golden(t, "against.txt", stdout)
}

// Compared with the baseline, half of the traces come from a new host and all make twice as many
// calls.
func TestTraceComparesSets(t *testing.T) {
	write := func(name, node string, calls int) string {
		var lines strings.Builder
		for n := range 40 {
			host := "old"
			if n%2 == 0 {
				host = node
			}
			var spans []string
			for i := range calls {
				spans = append(spans, fmt.Sprintf(`{"traceId":"%032x","spanId":"%016x","name":"get","startTimeUnixNano":"%d","endTimeUnixNano":"%d"}`,
					n+1+100*calls, i+1, 1e18+i*1e6, 1e18+i*1e6+1e6))
			}
			fmt.Fprintf(&lines, `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}},{"key":"host.name","value":{"stringValue":%q}}]},"scopeSpans":[{"spans":[%s]}]}]}`+"\n",
				host, strings.Join(spans, ","))
		}

		path := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(path, []byte(lines.String()), 0o600))
		return path
	}
	code, stdout, stderr := triflow("trace", write("today", "new", 4), "--traces", "0", "--against", write("yesterday", "old", 2))
	require.Zero(t, code, stderr)
	golden(t, "common.txt", stdout)
}

func TestTraceWritesFlameGraphs(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	code, _, stderr := triflow("trace", "testdata/checkout.json", "--id", "4BF9", "--against", "testdata/before.json",
		"--folded", file("a.txt"), "--pprof", file("a.pb.gz"), "--speedscope", file("a.json"), "--svg", file("a.svg"))
	require.Zero(t, code, stderr)

	read := func(name string) string {
		b, err := os.ReadFile(file(name))
		require.NoError(t, err)
		return string(b)
	}
	golden(t, "checkout.folded", read("a.txt"))
	golden(t, "checkout.svg", read("a.svg"))
	golden(t, "checkout.speedscope.json", read("a.json"))
	p, err := profile.Parse(strings.NewReader(read("a.pb.gz")))
	require.NoError(t, err)
	golden(t, "checkout.pprof.txt", p.String())
}

func TestTraceErrors(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	require.NoError(t, os.WriteFile(empty, nil, 0o600))
	broken := filepath.Join(t.TempDir(), "broken")
	require.NoError(t, os.WriteFile(broken, []byte("{"), 0o600))

	for line, want := range map[string]string{
		empty:                               "no trace in " + empty,
		broken:                              "read traces from " + broken + ": no valid record: line 1: unexpected EOF",
		"testdata/before.json --id 77":      "before.json\n",
		"testdata/before.json --lines 0":    "--lines 0",
		"testdata/before.json --svg /":      "write flame graph: ",
		"testdata/before.json --against /x": "/x",
	} {
		code, _, stderr := triflow(append([]string{"trace"}, strings.Fields(line)...)...)
		require.NotZero(t, code)
		require.Contains(t, stderr, want)
	}
}

func TestTraceGuideMatchesOutput(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/how-to/traces.md")
	require.NoError(t, err)

	shown := regexp.MustCompile("(?s)triflow trace checkout.json\n```\n\n```\n(.*?)```").FindStringSubmatch(string(text))
	require.NotNil(t, shown)

	printed, err := os.ReadFile("testdata/checkout.txt")
	require.NoError(t, err)

	// The guide shows the beginning of the output.
	require.NotEmpty(t, shown[1])
	require.Equal(t, shown[1], string(printed[:min(len(shown[1]), len(printed))]))
}

// writeSpans writes one span per host, given as the JSON fields other than its name.
func writeSpans(t *testing.T, spans ...string) string {
	var lines strings.Builder
	for i, fields := range spans {
		fmt.Fprintf(&lines, `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s%d"}}]},`+
			`"scopeSpans":[{"spans":[{"name":"op",%s}]}]}]}`+"\n", i, fields)
	}

	path := filepath.Join(t.TempDir(), "spans.json")
	require.NoError(t, os.WriteFile(path, []byte(lines.String()), 0o600))
	return path
}

func TestTraceMarksSkewFromOneCall(t *testing.T) {
	const span = `"traceId":"%032x","spanId":"%016x","parentSpanId":"%016x","kind":%d,"startTimeUnixNano":"%d000000","endTimeUnixNano":"%d000000"`
	const at = 1767225600000
	code, stdout, stderr := triflow("trace", writeSpans(t,
		fmt.Sprintf(span, 1, 1, 0, 3, at, at+2300), fmt.Sprintf(span, 1, 2, 1, 2, at+5100, at+7200)))
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "s0 op, 2.3s, spans: 2")
	require.Regexp(t, `5s +estimate from one call +s1`, stdout)
}

func TestTraceWarnsOfMissingLinkedTrace(t *testing.T) {
	const span = `"traceId":"%032x","spanId":"0000000000000001","links":[{"traceId":"%032x","spanId":"0000000000000001"}]`
	code, stdout, stderr := triflow("trace", writeSpans(t, fmt.Sprintf(span, 1, 2), fmt.Sprintf(span, 2, 3)))
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, fmt.Sprintf("s1 op: linked trace %032x is not in the input", 3))
	require.NotContains(t, stdout, "s0 op: linked")
}

func TestTraceFetchesByID(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	span := &tracepb.Span{TraceId: []byte("0123456789abcdef"), SpanId: []byte("01234567"), Name: "GET /stored", StartTimeUnixNano: 1e18, EndTimeUnixNano: 1e18 + 1e6}
	url := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		if r, _ := request.(*assemblyv1.GetTraceRequest); r.GetTraceId() != id {
			return nil
		}
		return connect.NewResponse(&assemblyv1.GetTraceResponse{
			ResourceSpans: []*tracepb.ResourceSpans{{ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}}}},
		})
	})
	code, stdout, stderr := triflow("trace", id, "--server", url)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "GET /stored")
}

func TestTraceReadsExports(t *testing.T) {
	for _, test := range []struct {
		file, stdout, stderr string
		code                 int
	}{
		{file: "zipkin-search.json", stdout: "all traces: 2"},
		{file: "zipkin-trace.json", stdout: "orders http get /orders/{id}, 12ms, spans: 1"},
		{file: "tempo-trace.json", stdout: "orders GET /orders/{id}, 12ms, spans: 1"},
		{file: "jaeger-failed-trace.json", stdout: "cart GET /cart, 40ms, spans: 7"},
		{file: "leading-zero-bytes.jsonl", stdout: "all traces: 2"},
		{file: "cut-last-line.jsonl", stdout: "all traces: 2", stderr: "cut-last-line.jsonl: line 3: skipped 150 bytes"},
		{file: "prometheus-series-list.json", code: 1, stderr: "no spans"},
		{file: "loki-streams.json", code: 1, stderr: "Loki"},
	} {
		t.Run(test.file, func(t *testing.T) {
			code, stdout, stderr := triflow("trace", "../../testdata/exports/"+test.file)
			require.Equal(t, test.code, code, stderr)
			require.Contains(t, stdout, test.stdout)
			require.Contains(t, stderr, test.stderr)
			require.Equal(t, test.stderr == "", stderr == "", stderr)
		})
	}
}

func writeZipkinSpan(t *testing.T, fields string) string {
	path := filepath.Join(t.TempDir(), "trace.json")
	require.NoError(t, os.WriteFile(path, []byte(`[{"traceId": "0000000000000001", "id": "0000000000000001", "duration": 1000, `+fields+`}]`), 0o600))

	return path
}

func TestControlCharactersInANameAreEscaped(t *testing.T) {
	code, stdout, stderr := triflow("trace", writeZipkinSpan(t, `"timestamp": 1767225600000000, "name": "\u001b[32mGET\ncart"`))
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, `\x1b[32mGET cart`)
	require.NotRegexp(t, "\x1b|\ncart", stdout)
}

func TestErrorSaysWhyAllSpansAreInvalid(t *testing.T) {
	code, _, stderr := triflow("trace", writeZipkinSpan(t, `"timestamp": "n/a"`))
	require.NotZero(t, code)
	require.Regexp(t, `no valid trace in .*\[0\]\.timestamp`, stderr)
}

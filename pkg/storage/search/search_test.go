package search

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

func TestParseTraces(t *testing.T) {
	for text, want := range map[string]string{
		``:                                        `"" "" [] []`,
		`service=cart operation="GET /cart"`:      `"cart" "GET /cart" [] []`,
		`service="api,namespace=shop"`:            `"api,namespace=shop" "" [] []`,
		`duration > 500ms`:                        `"" "" [traceDuration > 500ms] []`,
		`service=cart AND span.duration>=1s`:      `"cart" "" [span:service = "cart" && duration >= 1s] []`,
		`service=a service=b status=error`:        `"a" "" [span:service = "b" && status = error] []`,
		`service!=cart status=ok`:                 `"" "" [] [span:service = "cart" status = error]`,
		`status=error service!=a`:                 `"" "" [status = error && !(span:service = "a")] []`,
		`service=a status=ok service!=b`:          `"a" "" [] [span:service = "a" && status = error span:service = "b"]`,
		`duration>1s service!=a*`:                 `"" "" [traceDuration > 1s] [span:service =~ "a.*"]`,
		`operation="GET /a*" b="SELECT \*" c=5xx`: `"" "" [name =~ "GET /a.*" && .b = text("SELECT *") && .c =~ text("5(\\d\\d|xx)")] []`,
		`status!=ok`:                              `"" "" [status = error] []`,
		`error=true&&span.kind=SERVER`:            `"" "" [status = error && kind = server] []`,
		`a=1 b=2 or c=3`:                          `"" "" [(.a = text("1") && .b = text("2")) || .c = text("3")] []`,
		`NOT (a=1 OR a=2) -b=*`:                   `"" "" [] [.a = text("1") || .a = text("2") .b != nil]`,
		`code=5* resource.zone=~'eu-\d'`:          `"" "" [.code =~ text("5.*") && resource.zone =~ text("eu-\\d")] []`,
		`url.query=a=1&b=2 "status"==x .kind>1.5`: `"" "" [.url.query = text("a=1&b=2") && .status = text("x") && .kind > text("1.5")] []`,
		`{ span.a = 1 } && { status = error }`:    `"" "" [span.a = 1 status = error] []`,
		`{ span.a = 1 } || { span.a = 2 }`:        `"" "" [span.a = 1 || span.a = 2] []`,
		`a.b`:                                     `"" "" [span:service =~ "(?i).*a\\.b.*" || name =~ "(?i).*a\\.b.*" || statusMessage =~ "(?i).*a\\.b.*" || event.exception.type =~ "(?i).*a\\.b.*" || event.exception.message =~ "(?i).*a\\.b.*"] []`,
	} {
		s, err := ParseTraces(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, fmt.Sprintf("%q %q %v %v", s.Service, s.Operation, s.Filters, s.Excluded), text)
	}
}

// textSearch matches the conditions of a word or phrase.
var textSearch = regexp.MustCompile(`body =~ "\(\?i\)\.\*([^"]*)\.\*"(?: \|\| log\.\S+ =~ "[^"]*")+`)

func TestParseLogs(t *testing.T) {
	for text, want := range map[string]string{
		`service=cart severity>warn`: `"cart" 17 "" [severityNumber >= 17 && severityNumber <= 24]`,
		`level=Warning`:              `"" 13 "" [severityNumber >= 13 && severityNumber <= 16]`,
		`"not Found" it`:             `"" 0 "not found" [text(not Found) text(it)]`,
		`-health service!=a`:         `"" 0 "" [!(text(health)) !(serviceName = "a")]`,
		`body=a* body=~"b|c"`:        `"" 0 "" [body =~ "(?i).*a.*.*" body =~ ".*(?:b|c).*"]`,
		`status=error`:               `"" 0 "" [.status = text("error") || (severityNumber >= 17 && severityNumber <= 20)]`,
		`a!=1 OR severity>=error`:    `"" 0 "" [!(.a = text("1")) || (severityNumber >= 17 && severityNumber <= 24)]`,
		`log.iostream=stderr`:        `"" 0 "" [.log.iostream = text("stderr") || log.iostream = text("stderr")]`,
		`http://db can't /a/{id}`:    `"" 0 "http://db" [text(http://db) text(can't) text(/a/\\{id\\})]`,
	} {
		s, err := ParseLogs(text)
		require.NoError(t, err, text)

		got := fmt.Sprintf("%q %d %q %v", s.Service, s.MinSeverity, s.Text, s.Filters)
		assert.Equal(t, want, textSearch.ReplaceAllString(got, "text($1)"), text)
	}
}

func TestParseLogsWithSeveralTemplates(t *testing.T) {
	s, err := ParseLogs(`service=a ((template=0100000000000000 OR template=0200000000000000) OR template=0300000000000000)`)
	require.NoError(t, err)
	require.Equal(t, Logs{Service: "a", Templates: []drain.ID{{1}, {2}, {3}}}, s)
}

func TestRegularExpressionsAreLimitedTogether(t *testing.T) {
	const condition = `a=~"[a-z]{1000}"`

	for _, format := range []string{"%s", "{ span.%s }"} {
		one := fmt.Sprintf(format, condition)
		_, err := ParseTraces(one)
		require.NoError(t, err)

		_, err = ParseTraces(one + " && " + one)
		require.ErrorContains(t, err, "the regular expressions exceed the limit of 8 MiB when compiled")
	}
}

func TestErrorsHavePositions(t *testing.T) {
	for text, want := range map[string]string{
		`service=`:                       "character 9: want a value after service=",
		`service= status=error`:          "character 10: want a value",
		`é=1 duration>500`:               "character 14: duration must be compared with a number and a unit",
		`a=>1`:                           "character 2: unknown operator =>",
		`status=500`:                     "character 8: status must equal one of error, ok",
		`service:cart`:                   "character 1: write service=cart",
		`a=1,b=2`:                        "character 3: put a value",
		`a=~x|y`:                         "character 4: put a value",
		`a=~"("`:                         "character 4: error parsing regexp",
		`a>b`:                            "character 3: the attribute a can be ordered only",
		`operation=GET /cart`:            "character 11: put an operation",
		`a="b`:                           "character 3: missing closing quote",
		`x (a=1`:                         "character 3: missing closing parenthesis",
		`a=1)`:                           "character 4: unexpected closing",
		`a=1 AND`:                        "character 8: want a condition",
		`OR a=1`:                         "character 1: want a condition before",
		`a=1 | count()`:                  "character 5: pipelines are not supported",
		`not a=1`:                        "character 1: write NOT",
		`service in (a, b)`:              "character 9: IN is not supported",
		`message contains a`:             "character 9: contains is not an operator",
		`/a.b/`:                          "character 1: write message=~",
		`a=“b”`:                          "character 3: want straight quotes",
		`a=1 OR b!=2`:                    "character 8: this condition applies to all spans",
		`service!="a,namespace=b"`:       "character 1: a service with a namespace or an environment cannot be negated",
		`service="a,namespace=b" OR c=1`: "character 1: a service with a namespace or an environment cannot be combined",
		`{ foo = 1 }`:                    `character 3: "foo" is not supported`,
		`{} >> {}`:                       "character 4: structural operators",
		`trace_id=xyz`:                   "character 10: trace_id",
		strings.Repeat("(", 100):         "character 13: conditions are nested",
	} {
		_, err := ParseTraces(text)
		assert.ErrorContains(t, err, want, text)
	}

	for text, want := range map[string]string{
		`{service_name="cart"} |= "x"`:                              "character 1: LogQL is not supported",
		`severity=loud`:                                             "character 10: severity must be",
		`service=a service=b`:                                       "character 11: a record has only one value",
		`template=0100000000000000 OR a=1`:                          "a template cannot be combined with OR",
		`a=1 OR template=0100000000000000`:                          "a template cannot be combined with OR",
		`-(template=0100000000000000 OR template=0200000000000000)`: "a template cannot be negated",
		`template=1`:                                                "character 10: want a template ID",
	} {
		_, err := ParseLogs(text)
		assert.ErrorContains(t, err, want, text)
	}
}

// Replicas exchange filters as text, so each must parse to itself.
func FuzzFiltersRoundTrip(f *testing.F) {
	for _, text := range []string{`service=a b!=c* "d e" (f>1 OR g=~"h")`, `{ .a = 1 } NOT duration<1s`, `severity<info "a b"=c`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		traces, _ := ParseTraces(text)
		logs, _ := ParseLogs(text)
		for signal, all := range map[otlp.Signal][]filter.Expr{otlp.SignalTraces: append(traces.Filters, traces.Excluded...), otlp.SignalLogs: logs.Filters} {
			for _, e := range all {
				if len(e.String()) > filter.MaxLength {
					continue
				}

				parsed, err := filter.Parse(signal, e.String())
				require.NoError(t, err, e.String())
				require.Equal(t, e.String(), parsed.String())
			}
		}
	})
}

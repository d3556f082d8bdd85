package phrase

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestNumbers(t *testing.T) {
	assert.Equal(t, "0 of 1,103", Part(0.2, 1103))
	assert.Equal(t, []string{"0%", "<0.1%", "0.4%", "38%", "99%", "100%"},
		[]string{Percent(0), Percent(0.0001), Percent(0.004), Percent(0.384), Percent(0.999), Percent(1)})
	assert.Equal(t, []string{"0/min", "3.5/min", "1,098/min"}, []string{Rate(0, 60), Rate(7, 120), Rate(10980, 600)})
	assert.Equal(t, []string{"4.3 ms", "433 ms", "1.9 s", "23 s"}, []string{Seconds(0.0043), Seconds(0.433), Seconds(1.94), Seconds(23)})
	assert.Equal(t, []string{"512 B", "1.5 MiB"}, []string{Bytes(512), Bytes(1.5 * (1 << 20))})
}

func TestList(t *testing.T) {
	assert.Equal(t, []string{"", "a", "a, b and c"}, []string{List(nil), List([]string{"a"}), List([]string{"a", "b", "c"})})
}

func TestRoute(t *testing.T) {
	for name, want := range map[string]string{
		"http post /api/runtime/process-instances": "POST /api/runtime/process-instances",
		"HTTP GET":                 "GET",
		"get user:1":               "get user:1",
		"GET /blog/(shop)/[slug]":  "GET /blog/(shop)/[slug]",
		"cart.v1.CartService/Add":  "cart.v1.CartService/Add",
		`GET ^((?:[\w\-]+/)*)$`:    "GET /*",
		`GET ^(?!admin)x$`:         "GET ^(?!admin)x$",
		`GET img/([^/]*)/(\d*)/?$`: "GET /img/*/*",
		`GET ^robots.txt$`:         "GET /robots.txt",
		`POST ^(?P<event>[^/]+)/w/(?P<cart>[a-zA-Z0-9]{16})/add`: "POST /{event}/w/{cart}/add",
	} {
		assert.Equal(t, want, Route(name))
	}
}

func TestShortRoute(t *testing.T) {
	for route, want := range map[string]string{
		"POST /checkout/{id}":                          "POST /checkout/{id}",
		"POST /api/v1/runtime/process-instances/":      "POST …/process-instances",
		"GET /api/history/instances/{processInstance}": "GET …/instances/{processInstance}",
		"a.very.long.name.of.a.job.without.any.slash":  "a.very.long.name.of.a.job.without.any.slash",
	} {
		assert.Equal(t, want, ShortRoute(route))
	}
}

func TestInnermost(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{
			text: `SQLTransientConnectionException: HikariPool-1 - Connection is not available: org.postgresql.util.PSQLException: FATAL: password is wrong`,
			want: "FATAL: password is wrong",
		},
		{
			text: "Unhandled exception. Request: POST /process-instances: org.flowable.common.engine.api.FlowableException: HTTP429",
			want: "FlowableException: HTTP429",
		},
		{
			text: "FlowableException: Unknown property ... parent 'x': org.flowable.el.PropertyNotFoundException: Cannot resolve identifier 'loanAmount'",
			want: "Cannot resolve identifier 'loanAmount'",
		},
		{
			text: "psycopg2.errors.ReadOnlySqlTransaction: cannot execute INSERT in a read-only transaction",
			want: "cannot execute INSERT in a read-only transaction",
		},
		{text: "InvalidRequestException: Unknown parameter. Valid are: [_id, ... phone]", want: "Unknown parameter. Valid are: [_id,…"},
		{text: "django.http.response.Http404: Http404:", want: "Http404: Http404:"},
		{text: "*fmt.wrapError: charge card:\n\tconnection refused", want: "charge card: connection refused"},
		{text: "PSQLException: ERROR: relation does not exist", want: "relation does not exist"},
		{text: "KeyError: 'sku'", want: "KeyError: 'sku'"},
		{text: "job failed: java.lang.NullPointerException:", want: "job failed"},
		{text: "dial tcp db.example.org: connection refused", want: "dial tcp db.example.org: connection refused"},
		{text: "2027/01/02 18:32:46 [error] 2914#2914: *3468 no live upstreams", want: "no live upstreams"},
		{text: "124:M 02 Jan 2027 15:10:40.417 # WARNING: maxmemory is low", want: "WARNING: maxmemory is low"},
		{text: "[2027-01-02 18:31:10.554][487][info] [source/cds.cc:32] cds: remove 1 cluster", want: "cds: remove 1 cluster"},
		{text: "[2027-01-02T18:18:55Z INFO actix_web::logger] the key is wrong", want: "the key is wrong"},
		{text: "token expired at 12:00:00 for ada", want: "token expired at 12:00:00 for ada"},
		{text: `password failed 2027-01-02 15:41:40.147 UTC [2663] DETAIL: Connection matched`, want: "password failed"},
		{text: `10.0.0.1 - - [02/Jan/2027:15:18:51 +0000] "GET /a HTTP/1.1" 499 0`, want: `"GET /a HTTP/1.1" 499 0`},
	} {
		assert.Equal(t, tc.want, Innermost(tc.text))
	}
}

func TestInnermostIsOneShortLine(t *testing.T) {
	parts := []string{"a.b.CException: ", "KeyError:", ": ", " ... ", "\n", "é", "word ", "2027-01-02 15:41:40 [1] ", strings.Repeat("ü", 100)}

	rapid.Check(t, func(t *rapid.T) {
		got := Innermost(strings.Join(rapid.SliceOf(rapid.SampledFrom(parts)).Draw(t, "parts"), ""))

		require.True(t, utf8.ValidString(got))
		require.LessOrEqual(t, len(got), maxErrorBytes+len("…"))
		require.NotContains(t, got, "\n")
		require.NotContains(t, got, omission)
	})
}

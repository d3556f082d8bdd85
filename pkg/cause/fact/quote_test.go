package fact

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWithReason(t *testing.T) {
	others := []string{"HTTP 500", "upstream returned 500: internal error", "upstream returned 503: maintenance"}

	assert.Equal(t, "HTTP 503: maintenance", WithReason("HTTP 503", others))
	assert.Equal(t, "HTTP 503: overloaded", WithReason("HTTP 503", []string{"order 5031 failed", "order 503 has no items", "charge failed: 503 overloaded"}))
	assert.Equal(t, "HTTP 500", WithReason("HTTP 500", others))
	assert.Equal(t, "HTTP 429", WithReason("HTTP 429", others))
	assert.Equal(t, "connection refused", WithReason("connection refused", others))
}

func TestErrorClasses(t *testing.T) {
	for name, test := range map[string]struct {
		matches func(string) bool
		yes, no []string
	}{
		"unreachable": {
			matches: IsUnreachable,
			yes:     []string{"ConnectionRefusedError", "ECONNRESET", "EHOSTUNREACH", "ENOTFOUND", "frontend reset connection", "read: connection reset by peer"},
			no:      []string{"FileNotFoundError", "NamespaceNotFound: config.system.sessions", "unknown preset", "password reset failed"},
		},
		"undelivered": {
			matches: IsUndelivered,
			yes:     []string{"connect ECONNREFUSED 127.23.0.8:23051", "lookup cart: no such host"},
			no:      []string{"FileNotFoundError", "ModuleNotFoundError"},
		},
		"timeout": {
			matches: IsTimeout,
			yes:     []string{"java.sql.SQLTimeoutException", "httpx.ReadTimeout", "4 DEADLINE_EXCEEDED", "context canceled"},
			no:      []string{`{"w":"majority","wtimeout":60000}`, "RuntimeOutOfBounds"},
		},
		"unprocessed": {
			matches: IsUnprocessed,
			yes:     []string{"503", "HTTP 502", "upstream returned status 503.", "probe failed with statuscode: 503", "client disconnected", "0/0/0/-1/50000 504 198"},
			no:      []string{"WHERE user_id = 504", "2026-12-28 08:31:54.504 UTC", `{"status":201,"bytes":502}`, "0/0/0/503/503 200", "CreatePipeline", "unclosed tag"},
		},
		"denied": {
			matches: IsDenied,
			yes:     []string{"NOAUTH Authentication required.", `password authentication failed for user "copy"`},
			no:      []string{"NoAuthorError", "WrongPassengerCount"},
		},
	} {
		for _, text := range test.yes {
			assert.True(t, test.matches(text), "%s: %s", name, text)
		}

		for _, text := range test.no {
			assert.False(t, test.matches(text), "%s: %s", name, text)
		}
	}
}

func TestClientThatRunsOutOfRetriesHasGotNoAnswer(t *testing.T) {
	for _, text := range []string{
		"Reached the max retries per request limit (which is 0).",
		"HTTPSPool(host='pay', port=443): Max retries exceeded with url: /charge",
	} {
		assert.True(t, IsUnprocessed(text), text)
	}
}

package spanclass

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResponseFlagsDecideOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		attrs     string
		status    uint8
		hasParent bool
		want      Outcome
	}{
		"no flag":                  {attrs: "http.status_code=200 response_flags=-", want: OK},
		"injected delay":           {attrs: "http.status_code=200 response_flags=DI", want: OK},
		"truncated response":       {attrs: "http.status_code=200 response_flags=UC", want: Error},
		"end of a WebSocket":       {attrs: "http.status_code=101 response_flags=UC", want: OK},
		"several flags":            {attrs: "http.status_code=400 response_flags=DI,FI", want: Error},
		"no route for a service":   {attrs: "http.status_code=404 response_flags=NR", hasParent: true, want: Error},
		"no route for an outsider": {attrs: "http.status_code=404 response_flags=NR", want: CallerError},
		"malformed request":        {attrs: "http.status_code=0 response_flags=DPE", status: statusError, want: CallerError},
	} {
		for _, kind := range []uint8{serverKind, clientKind} {
			view, span := scan(t, "ingress", kind, c.status, httpCall+c.attrs)
			if c.hasParent {
				span.Parent[0] = 1
			}

			require.Equal(t, c.want, Classify(view, span).Outcome, "%s, kind %d", name, kind)
		}
	}
}

func TestDisconnectFromProxyFailsOnlyAfterLongWait(t *testing.T) {
	const disconnected = httpCall + "http.status_code=0 response_flags=DC "

	for _, kind := range []uint8{serverKind, clientKind} {
		brief := markSpans(t, []testSpan{{0, "ingress", kind, 0, 500, statusError, disconnected + "ms=500"}}, fixedHistory{})
		require.Equal(t, Abandoned, brief[0].Marks)

		long := markSpans(t, []testSpan{{0, "ingress", kind, 0, 30_000, statusError, disconnected + "ms=30000"}}, fixedHistory{})
		require.True(t, long[0].Failed())
	}
}

func TestResponseFlagsHaveKnownEffects(t *testing.T) {
	for _, row := range known.ResponseFlags {
		require.Contains(t, []proxyEffect{"", proxyFailed, proxyRejected, proxyUnrouted, proxyDisconnected}, row.Effect, row.Flag)
	}
}

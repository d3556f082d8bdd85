package system

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

const triedPolicies = `
policies:
  - {name: expired, always: {}, expire_time: "2021-01-01T00:00:00Z"}
  - {name: errors, status: {codes: [error]}}
  - {name: path, latency: {min: 500ms, measure: critical_path}}
  - {name: large, span_count: {min: 3}}
  - {name: staging, always: {}, service: "cart,namespace=staging"}
  - {name: third, probabilistic: {ratio: 0.3}, proportional: true}
`

// recordTraces returns two requests with traces from 2020, most of which appear in both.
func recordTraces(count int) (ids []string, requests [2][]byte) {
	traceID := func(n int) []byte { return binary.BigEndian.AppendUint64(make([]byte, 8), uint64(n+1)) }
	for n := range count {
		span := func(id, parent uint64, duration time.Duration) *tracepb.Span {
			s := &tracepb.Span{
				TraceId: traceID(n), SpanId: binary.BigEndian.AppendUint64(nil, id), Name: "work",
				StartTimeUnixNano: 16e17, EndTimeUnixNano: 16e17 + uint64(duration),
			}
			if parent != 0 {
				s.ParentSpanId = binary.BigEndian.AppendUint64(nil, parent)
			}
			return s
		}
		first, second, namespace := span(1, 0, time.Millisecond), span(2, 1, time.Millisecond), ""
		switch n % 7 {
		case 0: // a later copy supersedes the first
			second = span(1, 0, 2*time.Millisecond)
			second.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		case 1: // follows the decision of the failed trace
			first.Links = []*tracepb.Span_Link{{TraceId: traceID(n - 1), SpanId: first.SpanId}}
		case 2: // outlives its parent
			second = span(2, 1, 600*time.Millisecond)
		case 3:
			first.TraceState, second.TraceState = "ot=th:8", "ot=th:8"
		case 4: // invalid
			second.SpanId, second.Status = []byte{1}, &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		case 5:
			namespace = "staging"
		}

		resource := resourceWith("service.name", "cart", "service.namespace", namespace)
		requests[0] = append(requests[0], spanPayload(resource, first).body...)
		requests[1] = append(requests[1], spanPayload(resource, second, first).body...)
		ids = append(ids, hex.EncodeToString(traceID(n)))
	}
	return ids, requests
}

func TestIntegrationPoliciesTryAgreesWithServer(t *testing.T) {
	t.Parallel()
	s := startAll(t, tempPath(t, "data"))
	ids, requests := recordTraces(210)
	var files []string
	for _, content := range [][]byte{[]byte(triedPolicies), requests[0], requests[1]} {
		files = append(files, tempPath(t, "input"))
		require.NoError(t, os.WriteFile(files[len(files)-1], content, 0o600))
	}

	policies := func(args ...string) string {
		out, err := exec.Command(binaryPath, append([]string{"policies"}, args...)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	policies("apply", "--server", s.rest, files[0])
	response, body := s.postOTLP(payload{"/v1/traces", slices.Concat(requests[:]...)})
	require.Equal(t, http.StatusOK, response.StatusCode, body)
	s.gateway.await(time.Minute, "a decision for every trace", func() bool {
		l := s.ledger()
		return l.Received > 0 && l.Pending == 0
	})

	live, tried := map[string]int{}, map[string]int{}
	for _, trace := range ids {
		var got struct {
			Decision struct{ Verdict, Policy string }
		}
		require.Equal(t, http.StatusOK, s.get("/api/v1/sampling/decisions/"+trace, &got))
		live[got.Decision.Verdict+" "+got.Decision.Policy]++
	}

	out := policies(append([]string{"try"}, files...)...)
	for _, m := range regexp.MustCompile(`(?m)^(keep|drop) +(\S+) +(\d+)`).FindAllStringSubmatch(out, -1) {
		tried["VERDICT_"+strings.ToUpper(m[1])+" "+m[2]], _ = strconv.Atoi(m[3])
	}
	require.Equal(t, live, tried, out)
	require.Equal(t, 60, live["VERDICT_KEEP errors"])
	require.Equal(t, 30, live["VERDICT_KEEP staging"])
	require.Contains(t, out, fmt.Sprintf("of 210 traces, %d spans", s.ledger().Kept))
	require.Contains(t, out, "note: 30 traces were already sampled")
}

package offline

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
)

func TestSamplingWarning(t *testing.T) {
	const (
		resource = `"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]}`
		span     = `{"resourceSpans":[{` + resource + `,"scopeSpans":[{"spans":[{"traceId":"00000000000000000000000000000001","spanId":"0000000000000001",` +
			`"name":"GET","kind":2,"startTimeUnixNano":%d000000000,"endTimeUnixNano":%d000000001%s}]}]}]}`
		metric = `{"resourceMetrics":[{` + resource + `,"scopeMetrics":[{"metrics":[{"name":"http.server.request.duration","histogram":{"aggregationTemporality":2,` +
			`"dataPoints":[{"timeUnixNano":%d000000000,"count":%d,"attributes":[{"key":"http.response.status_code","value":{"intValue":%d}}]}]}}]}]}]}`
		attribute = `,"attributes":[{"key":%q,"value":{"stringValue":%q}}]`

		start, faultStart, end = 1000, 1100, 1200
	)

	// The baseline has 2 normal traces per second. The other rates are those of the fault.
	for name, c := range map[string]struct {
		normal, failed, slow int
		// measured is the rate of successful requests in the metrics, if any.
		measured           int
		normalFields, want string
	}{
		"failures replace successes":   {normal: 1, failed: 1},
		"overload":                     {normal: 4, failed: 2},
		"failures are added":           {normal: 2, failed: 1, want: "100 failed or slow traces were added while the others went from 120 to 120"},
		"slow traces are added":        {normal: 2, slow: 1, want: "100 failed or slow traces were added"},
		"probability is recorded":      {normal: 2, failed: 1, normalFields: `,"traceState":"ot=th:e"`},
		"metrics count the same":       {normal: 2, failed: 1, measured: 2},
		"metrics count more successes": {normal: 2, failed: 1, measured: 20, want: "20% of the traced requests to web failed, but 2.5% of all"},
		"tail sampling policy":         {normal: 2, normalFields: fmt.Sprintf(attribute, "tailsampling.policy", "rest"), want: `policy "rest"`},
		"rate limiting":                {normal: 2, normalFields: fmt.Sprintf(attribute, "sampler.type", "ratelimiting"), want: "fixed number per second"},
		"probabilistic":                {normal: 2, normalFields: fmt.Sprintf(attribute, "sampler.type", "probabilistic")},
	} {
		var file strings.Builder

		for second := start; second < end; second++ {
			normal := 2
			if second >= faultStart {
				normal = c.normal
				file.WriteString(strings.Repeat(fmt.Sprintf(span, second, second, `,"status":{"code":2}`), c.failed))
				file.WriteString(strings.Repeat(fmt.Sprintf(span, second, second+2, ""), c.slow))
			}
			file.WriteString(strings.Repeat(fmt.Sprintf(span, second, second, c.normalFields), normal))

			if c.measured > 0 {
				fmt.Fprintf(&file, metric, second, c.measured*second, 200)
				fmt.Fprintf(&file, metric, second, c.failed*max(second+1-faultStart, 0), 500)
			}
		}

		check := newSamplingCheck()
		require.NoError(t, otlpfile.Read(strings.NewReader(file.String()), check.observe))

		got := check.warning([]backend.Range{{Start: time.Unix(faultStart, 0), End: time.Unix(end, 0)}})
		require.Regexp(t, cmp.Or(c.want, "^$"), got, name)
	}
}

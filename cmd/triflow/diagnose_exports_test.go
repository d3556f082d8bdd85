package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

func TestDiagnoseReadsExports(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	for _, test := range []struct {
		file, stdout, stderr string
		code                 int
	}{
		{file: "zipkin-search.json", stdout: `orders +http get /orders/{id} +2 of 2 .*No tax table`},
		{file: "zipkin-trace.json", stdout: `orders +http get /orders/{id} +1 of 1`},
		{file: "tempo-trace.json", stdout: `orders +GET /orders/{id} +1 of 1`},
		{file: "jaeger-failed-trace.json", stdout: `cart +GET /cart +1 of 1 +origin: prices; .*No tax table`},
		{file: "leading-zero-bytes.jsonl", stdout: `orders +GET /orders/{id} +2 of 2`},
		{file: "cut-last-line.jsonl", stdout: `orders +GET /orders/{id} +2 of 2`, stderr: "cut-last-line.jsonl: line 3: skipped"},
		{file: "prometheus-series-list.json", stdout: `failed scrapes\. up of orders-0:8080 is 0`},
		{file: "loki-streams.json", code: 1, stderr: "Loki"},
	} {
		t.Run(test.file, func(t *testing.T) {
			t.Parallel()

			code, stdout, stderr := triflow("diagnose", "testdata/exports/"+test.file)
			require.Equal(t, test.code, code, stderr)
			require.Regexp(t, test.stdout, stdout)
			require.Contains(t, stderr, test.stderr)
		})
	}
}

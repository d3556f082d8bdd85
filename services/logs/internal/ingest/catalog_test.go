package ingest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func TestRatesIncludeZerosAndSumToLineCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &sink{}
		c := newCatalog(testConfig(), logstore.Recovered{})
		s := &Ingester{cfg: testConfig(), deps: Deps{Now: time.Now, Anomaly: out}, catalog: c}
		_, lines, err := decode(payload(t, "cart", "one", "one", "two"), time.Now().Add(-24*time.Hour))
		require.NoError(t, err)
		reports := make(chan []sample, 1)
		for n := range 200 {
			if n == 1 {
				for i := range lines {
					lines[i].Time = time.Now()
					c.mine(&lines[i])
				}
			}
			time.Sleep(s.cfg.Step)
			s.step(t.Context(), reports)
			out.points = append(out.points, s.points(<-reports, time.Now())...)
			if n == 5 {
				rows := c.list(func(*logsv1.LogTemplate) bool { return true })
				require.InDelta(t, 2.0/25, rows[0].GetRate(), 1e-9, "the mean covers only the steps since the template appeared")
			}
		}
		weight, zeros := 0.0, 0
		for _, p := range out.points {
			weight += p.GetWeight()
			if p.GetValue() == 0 {
				zeros++
			}
			require.Equal(t, "info", p.GetSeries().GetLabels()["severity"])
		}
		require.Equal(t, 3.0, weight)
		require.InDelta(t, 2*120, zeros, 2, "ten minutes of zeros for each of two templates")
	})
}

func TestErrorTemplatesAreReportedFirst(t *testing.T) {
	cfg := testConfig()
	c := newCatalog(cfg, logstore.Recovered{})
	for i := range 300 {
		for range 2 {
			c.mine(&line{"s", drain.Line{Text: fmt.Sprintf("w%c%c fine", 'a'+i/26, 'a'+i%26), Time: received}})
		}
	}
	lost := c.mine(&line{"s", drain.Line{Text: "all is lost here now", Time: received, Severity: 17}})
	samples := c.advance(received)
	require.Len(t, samples, maxPoints)
	require.Equal(t, lost, samples[0].template)
	require.Equal(t, "error", samples[0].severity)
}

func TestExcessServicesShareOverflowMiner(t *testing.T) {
	cfg := testConfig()
	cfg.MaxServices = 2
	c := newCatalog(cfg, logstore.Recovered{})
	for i := range 10 {
		c.mine(&line{fmt.Sprint("s", i), drain.Line{Text: "x", Time: received}})
	}
	require.Len(t, c.miners, 3)
	rows := c.list(func(*logsv1.LogTemplate) bool { return true })
	require.Equal(t, overflowService, rows[0].GetService())
	require.EqualValues(t, 8, rows[0].GetCount())
}

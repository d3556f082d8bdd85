package system

import (
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Three gauges follow one random load. During the fault, cpu follows another load with the same
// distribution, so no single series changes.
func TestBrokenCorrelationIsDetectedAfterRestart(t *testing.T) {
	t.Parallel()
	const restart, faultFrom, faultTo, rows, interval = 300, 310, 350, 400, 10 * time.Second
	now, random, data := time.Now(), rand.New(rand.NewPCG(1, 2)), t.TempDir()
	timeOf := func(row int) time.Time { return now.Add(time.Duration(row-rows) * interval) }
	send := func(s *system, from, to int) {
		request := payload{path: "/v1/metrics"}
		for row := from; row < to; row++ {
			for _, instance := range []string{"healthy", "faulty"} {
				load := random.Float64()
				for _, name := range []string{"requests", "network", "cpu"} {
					duringFault := row >= faultFrom && row < faultTo
					if name == "cpu" && instance == "faulty" && duringFault {
						load = random.Float64()
					}

					m := gaugeMetric(name, uint64(timeOf(row).UnixNano()), 20+60*load+random.NormFloat64())
					m.Unit = "%"
					resource := resourceWith("service.name", "payment", "service.instance.id", instance)
					request.body = append(request.body, metricPayload(resource, m).body...)
				}
			}
		}

		resp, body := s.postOTLP(request)
		require.Equal(t, http.StatusOK, resp.StatusCode, body)
	}

	s := startAll(t, data)
	send(s, 0, restart)
	s.gateway.await(time.Minute, "the history", func() bool {
		var got struct{ Series []struct{} }
		s.get("/api/v1/series?service=payment&name=cpu", &got)
		return len(got.Series) == 2
	})
	s.gateway.stop()
	s = startAll(t, data)
	send(s, restart, rows)

	var got struct{ Anomalies []multivariateAnomaly }
	s.gateway.await(time.Minute, "an anomaly that has ended", func() bool {
		s.get("/api/v1/anomalies", &got)
		return len(got.Anomalies) > 0 && !got.Anomalies[0].EndTime.IsZero()
	})
	require.Len(t, got.Anomalies, 1)
	a := got.Anomalies[0]
	require.Equal(t, "ANOMALY_KIND_MULTIVARIATE", a.Kind)
	require.Equal(t, "faulty", a.Entities.Instance)
	require.WithinRange(t, a.StartTime, timeOf(faultFrom), timeOf(faultFrom+15))
	require.WithinRange(t, a.EndTime, timeOf(faultTo), timeOf(faultTo+30))
	require.Equal(t, "cpu", a.Contributions[0].Series.Name)
	require.Equal(t, "%", a.Contributions[0].Unit)
	require.Greater(t, a.Contributions[0].Share, 0.5)
}

type multivariateAnomaly struct {
	Kind               string
	StartTime, EndTime time.Time
	Entities           struct{ Instance string }
	Contributions      []struct {
		Series struct{ Name string }
		Unit   string
		Share  float64
	}
}

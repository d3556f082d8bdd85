package system

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// sendZoneFault sends 10 minutes of telemetry from 8 instances. In the last two, the route /pay of
// version 2 fails in zone b, and its queue grows.
func (s *system) sendZoneFault(start time.Time) {
	rng := rand.New(rand.NewPCG(1, 2))
	newID := func() []byte { return binary.BigEndian.AppendUint64(nil, rng.Uint64()) }
	traces, metrics := payload{path: "/v1/traces"}, payload{path: "/v1/metrics"}
	for offset := time.Second; offset < 10*time.Minute; offset += 5 * time.Second {
		at := uint64(start.Add(offset).UnixNano())
		for i := range 16 {
			route, version, zone := []string{"/pay", "/list"}[i%2], []string{"1", "2"}[i/2%2], []string{"a", "b"}[i/4%2]
			resource := resourceWith("service.name", "shop", "service.instance.id", fmt.Sprint("shop-", i/2), "service.version", version, "cloud.availability_zone", zone)
			span := &tracepb.Span{TraceId: append(newID(), newID()...), Name: route, Kind: tracepb.Span_SPAN_KIND_SERVER, StartTimeUnixNano: at, EndTimeUnixNano: at + 2e7}
			depth := 20 + rng.Float64()
			isAffected := route == "/pay" && version == "2" && zone == "b"
			if offset > 8*time.Minute && isAffected {
				span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
				depth *= 10
			}

			gauge := gaugeMetric("queue.depth", at, depth)
			gauge.GetGauge().GetDataPoints()[0].Attributes = keyValues("http.route", route)

			for range 4 {
				span.SpanId = newID()
				traces.body = append(traces.body, spanPayload(resource, span).body...)
			}

			metrics.body = append(metrics.body, metricPayload(resource, gauge).body...)
		}
	}

	for _, p := range []payload{traces, metrics} {
		resp, body := s.postOTLP(p)
		require.Equal(s.t, http.StatusOK, resp.StatusCode, body)
	}
}

// awaitAnomaly returns the ID of an anomaly of the named series that lasts beyond a time.
func (s *system) awaitAnomaly(series string, beyond time.Time) (id string) {
	s.gateway.await(diagnosisTimeout, "an anomaly of "+series, func() bool {
		var list struct {
			Anomalies []struct {
				ID       string
				Series   struct{ Name string }
				LastTime time.Time
			}
		}
		require.Equal(s.t, http.StatusOK, s.get("/api/v1/anomalies", &list))

		for _, a := range list.Anomalies {
			if a.Series.Name == series && a.LastTime.After(beyond) {
				id = a.ID
			}
		}
		return id != ""
	})
	return id
}

func TestLocalizesMetricAndSpanAnomalies(t *testing.T) {
	t.Parallel()
	s, start := startAll(t, tempPath(t, "data")), time.Date(2023, 3, 1, 9, 0, 0, 0, time.UTC)
	live, err := (&http.Client{Timeout: 2 * diagnosisTimeout}).Get(s.rest + "/api/v1/live")
	require.NoError(t, err)
	defer live.Body.Close()
	s.sendZoneFault(start)

	for events := bufio.NewScanner(live.Body); !strings.Contains(events.Text(), "CHANGE_KIND_ANOMALY"); {
		require.True(t, events.Scan(), "no anomaly in the live stream: %v", events.Err())
	}

	cli := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), binaryPath, append([]string{"anomalies", "--server", s.rest}, args...)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}

	id := s.awaitAnomaly("queue.depth", start.Add(9*time.Minute))
	var found struct {
		Breakdowns []struct {
			Causes []struct {
				Attributes      map[string]string
				Value, Expected float64
			}
		}
	}
	require.Equal(t, http.StatusOK, s.get("/api/v1/anomalies/"+id+"/localization", &found))
	require.Len(t, found.Breakdowns, 1)
	require.Len(t, found.Breakdowns[0].Causes, 1)
	cause := found.Breakdowns[0].Causes[0]
	require.Equal(t, map[string]string{"cloud.availability_zone": "b", "http.route": "/pay", "service.version": "2"}, cause.Attributes)
	require.InDelta(t, 205, cause.Value, 3)
	require.InDelta(t, 20.5, cause.Expected, 0.2)
	require.Regexp(t, `shop instance=shop-7\n.*\n.*queue.depth \(http.route=/pay\)`, cli())

	detail := cli(s.awaitAnomaly("service.error.ratio", start.Add(9*time.Minute)))
	require.Regexp(t, `\n50% +0% +100% +\d+% +service.version=2, span.name=/pay\n`, detail)
	require.Regexp(t, `\n50% +0% +100% +\d+% +cloud.availability_zone=b, service.version=2\n`, detail)
}

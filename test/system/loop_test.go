package system

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// The live run has liveHistory of healthy telemetry at once. Then, in real time, shop fails from liveFaultStart to
	// liveFaultEnd.
	liveHistory    = 5 * time.Minute
	liveFaultStart = liveHistory + 15*time.Second
	liveFaultEnd   = liveFaultStart + 70*time.Second
	liveLength     = liveFaultEnd + 65*time.Second
	liveCrash      = liveFaultStart + 45*time.Second
	windowLength   = 5 * time.Second
)

// sentMessage holds the fields of a message that do not depend on the sample of traces.
type sentMessage struct {
	Time                      time.Time
	Kind, Severity, ServiceID string
	Alerts, Errors            []string
}

type incidentList struct {
	Incidents []struct {
		ID       string
		Messages []sentMessage
	}
}

// liveSecond returns the spans of the second that begins at an offset.
func liveSecond(start time.Time, offset time.Duration) payload {
	p := payload{path: "/v1/traces"}

	// The recording has its failures at another offset.
	var shift time.Duration
	if liveFaultStart <= offset && offset < liveFaultEnd {
		shift = failingShopOffset - liveFaultStart
	}

	for _, fraction := range []time.Duration{time.Second / 4, time.Second * 3 / 4} {
		spans, _ := recordedRequest(start.Add(-shift), offset+shift+fraction)
		p.body = append(p.body, spans...)
	}

	return p
}

func TestLiveRunWithCrashSendsMessagesOfItsReplay(t *testing.T) {
	t.Parallel()

	args, notifications := startNotificationSink(t)
	data := tempPath(t, "data")
	crashing, steady := startAll(t, data, args...), startAll(t, tempPath(t, "steady"))
	start := time.Now().Add(-liveHistory).Truncate(windowLength)

	var recording []byte

	for offset := time.Duration(0); offset < liveLength; offset += time.Second {
		wait(t, time.Until(start.Add(offset+time.Second)))

		if offset == liveCrash {
			crashing.gateway.kill()
			crashing = startAll(t, data, args...)
		}

		p := liveSecond(start, offset)
		recording = append(recording, p.body...)

		for _, s := range []*system{steady, crashing} {
			resp, body := s.postOTLP(p)
			require.Equal(t, http.StatusOK, resp.StatusCode, body)
		}
	}

	want := replay(t, recording)
	require.Len(t, want.Incidents, 1)
	require.Len(t, want.Incidents[0].Messages, 2)

	resolution := regexp.MustCompile(`"type":"incident.resolved"`)
	crashing.gateway.await(time.Minute, "the resolution", func() bool { return resolution.MatchString(notifications.String()) })
	require.Len(t, regexp.MustCompile(`"type":"incident.opened"`).FindAllString(notifications.String(), -1), 1)

	windows := int(liveLength / windowLength)
	steady.gateway.await(time.Minute, "the last window", func() bool { return steady.judgedWindows() >= windows })
	require.Equal(t, windows, steady.judgedWindows())

	for _, s := range []*system{steady, crashing} {
		var got incidentList

		require.Equal(t, http.StatusOK, s.get("/api/v1/incidents", &got))
		require.Equal(t, want, got)
	}
}

// replay returns the incidents of some spans in the protobuf format.
func replay(t *testing.T, spans []byte) (list incidentList) {
	t.Helper()

	path := tempPath(t, "traces.pb")
	require.NoError(t, os.WriteFile(path, spans, 0o600))

	out, err := exec.CommandContext(t.Context(), binaryPath, "diagnose", "-o", "json", path).Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(out, &list))

	return list
}

func (s *system) judgedWindows() int {
	_, metrics := s.getText("/metrics")

	match := regexp.MustCompile(`(?m)^triflow_anomaly_windows_judged_total\S* (\d+)$`).FindStringSubmatch(metrics)
	require.NotNil(s.t, match)

	n, err := strconv.Atoi(match[1])
	require.NoError(s.t, err)

	return n
}

package monitor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func TestOnlyItsOwnIncidentSkipsTheStopOfAnEvent(t *testing.T) {
	alert := detect.Alert{Owner: "worker", Range: evidence.Range{Start: 100_000, End: 120_000}}
	events := []detect.Event{{Time: 120_000, Settled: 135_000, Alert: alert}}

	recorded := []store.Entry{{Services: []string{"search"}}}
	recorded[0].Window.Fault = evidence.Range{Start: alert.Range.Start, End: 200_000}

	assert.Equal(t, events[0].Settled, nextStop(130_000, events, nil, recorded))

	recorded[0].Services = []string{"worker"}
	assert.Greater(t, nextStop(130_000, events, nil, recorded), recorded[0].Window.Fault.End)
}

func TestInfoIncidentDoesNotSkipTheStopsForAPage(t *testing.T) {
	backlog := incident.Incident{Severity: incident.Warning, Ongoing: true, Episodes: []incident.Episode{{Entity: "worker"}}}
	backlog.Window.Fault = evidence.Range{Start: 100_000, End: 900_000}

	recorded := []store.Entry{{Services: []string{"worker"}, Severity: diagnosisv1.Severity_SEVERITY_INFO}}
	recorded[0].Window.Fault = evidence.Range{End: 110_000}

	assert.Equal(t, []evidence.Time{130_000}, looksAt(rca.Run{Incident: backlog}, 110_000, recorded))

	recorded[0].Severity = diagnosisv1.Severity_SEVERITY_WARNING
	assert.Empty(t, looksAt(rca.Run{Incident: backlog}, 110_000, recorded))
}

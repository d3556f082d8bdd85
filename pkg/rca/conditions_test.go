package rca_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// addBacklog adds a gauge that shows a backlog of an entity from a window on, which must not precede window 120.
func addBacklog(s *evidence.Snapshot, id string, from int) {
	lag := addStep(s, evidence.Series{Entity: id, Source: evidence.Metrics, Name: "kafka.consumer_group.lag"}, 5, 5000)
	copy(lag.Values[120:from], lag.Values)
}

func TestChronicFailuresHideNoCondition(t *testing.T) {
	s := loadHealthy(t)
	addBacklog(s, "indexer", 120)

	inbox := entryOf(t, s, "GET /inbox")
	inbox.OwnWork("mailer").Failed = inbox.Requests

	incidents := rca.Analyze(s, rca.Model{})
	assert.True(t, incidentIn(t, incidents, "mailer").Chronic)
	assert.Equal(t, incident.Warning, incidentIn(t, incidents, "indexer").Severity)
}

func TestUnrelatedFaultHidesNoLaterBacklog(t *testing.T) {
	s := load(t, "pay-fails")
	addBacklog(s, "ads", 180)

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 2, causesOf(incidents))
	assert.Equal(t, incident.Warning, incidentIn(t, incidents, "ads").Severity)
}

func TestMinorHarmHidesNoBacklog(t *testing.T) {
	s := loadHealthy(t)

	checkout := entryOf(t, s, "POST /checkout")
	for i, at := range checkout.Times {
		if at >= windowTime(120) {
			checkout.OwnWork("pay").Degraded[i] = checkout.Requests[i] / 2
		}
	}

	minor := rca.Analyze(s, rca.Model{})
	require.Len(t, minor, 1)
	require.Equal(t, incident.Info, minor[0].Severity)

	addBacklog(s, "indexer", 120)
	assert.Equal(t, incident.Warning, incidentIn(t, rca.Analyze(s, rca.Model{}), "indexer").Severity)
}

func TestIncidentLastsAsLongAsItsBacklog(t *testing.T) {
	s := loadUntil(t, "pay-fails", 290)
	addBacklog(s, "pay", 122)

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1, causesOf(incidents))
	assert.True(t, incidents[0].Ongoing)
}

func TestMemoryThatOutlastsItsFaultDoesNotProlongIt(t *testing.T) {
	s := loadUntil(t, "pay-fails", 290)
	addStep(s, evidence.Series{Entity: "pay", Source: evidence.Metrics, Name: "process.memory.usage", Unit: "By"}, 100e6, 900e6)

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1, causesOf(incidents))
	assert.False(t, incidents[0].Ongoing)
}

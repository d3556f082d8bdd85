package ingest

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestServicesShareReports(t *testing.T) {
	out := newSink()
	logs := defaultTenant(t, inMemory(t, testConfig(), out))

	const services = 15

	for i := range services {
		logs.unreported[strconv.Itoa(i)] = make([]newTemplate, maxNewTemplates)
	}

	require.NoError(t, logs.reportNewTemplates(t.Context()))
	require.Len(t, out.reports, 2)
	require.Len(t, out.reports[0].GetAnomalies(), maxReportEntries)
	require.Len(t, logs.reported, services)
}

func TestNewTemplateIsReportedUntilMergedIntoOlderOne(t *testing.T) {
	out := newSink()
	in, now, position := inMemory(t, testConfig(), out), received.AddDate(-1, 0, 0), uint64(0)
	logs := defaultTenant(t, in)
	transfer := func(user string) {
		now, position = now.Add(time.Minute), position+1
		deliver(t, in, batch(position, received, request(t, "pay", record(now, "transfer of 10 for "+user+" accepted"))))
		require.NoError(t, logs.restore())
		require.NoError(t, logs.reportNewTemplates(t.Context()))
	}

	for range 12 {
		transfer(users[0])
	}
	require.Empty(t, out.reports)

	transfer(users[1])

	first := now
	transfer(users[1])
	require.Len(t, out.reports, 1)
	require.Len(t, out.reports[0].GetAnomalies(), 1)
	a := out.reports[0].GetAnomalies()[0]
	require.Equal(t, first, a.GetStartTime().AsTime())
	require.Equal(t, map[string]string{"service": "pay", "severity": "info", "template_id": templates(t, in)[1].GetId()}, a.GetSeries().GetLabels())

	for _, user := range users {
		transfer(user)
	}

	last := out.reports[len(out.reports)-1]
	require.Empty(t, last.GetAnomalies())
	require.Equal(t, "pay", last.GetReplaced()[0].GetServiceId())

	require.NoError(t, logs.DeleteAnomalies(t.Context()))

	replaced := out.reports[len(out.reports)-1].GetReplaced()
	require.Len(t, replaced, 1)
	require.Equal(t, newTemplateKind, replaced[0].GetKind())
	require.Empty(t, replaced[0].GetServiceId())
}

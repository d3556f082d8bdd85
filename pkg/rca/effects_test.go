package rca

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

func TestEffectOfFaultBeforeSnapshotIsNoNewFault(t *testing.T) {
	minutes := func(from, to evidence.Time) evidence.Range {
		return evidence.Range{Start: from * 60_000, End: to * 60_000}
	}

	state := &detect.State{Alerts: []*detect.Alert{
		{Owner: "db", Severity: harm.Critical, Range: minutes(10, 12)},
		{Owner: "cache", Severity: harm.Critical, Range: minutes(16, 18)},
	}}

	for name, c := range map[string]struct {
		harmed   evidence.Range
		wantKept bool
	}{
		"ended with the fault":        {harmed: minutes(10, 13)},
		"returned with another fault": {harmed: minutes(10, 19)},
		"returned by itself":          {harmed: minutes(10, 23), wantKept: true},
		"began by itself":             {harmed: minutes(5, 13), wantKept: true},
	} {
		s := &signal{alert: &detect.Alert{Status: detect.Holding}, step: time.Minute}
		s.Entity = "api"
		s.Range = c.harmed

		snapshot := &evidence.Snapshot{Range: minutes(18, 23), Edges: []evidence.Edge{{Caller: "api", Callee: "db"}, {Caller: "api", Callee: "cache"}}}
		d := &Detection{State: state, snapshot: snapshot, graph: incident.NewGraph(snapshot)}

		require.Equal(t, c.wantKept, !d.isInLedger(s), name)
	}
}

func TestLedgerHidesOnlyTheSignalsThatItCounts(t *testing.T) {
	period := evidence.Range{Start: 600_000, End: 720_000}
	snapshot := &evidence.Snapshot{
		Range: evidence.Range{Start: 900_000, End: 1_200_000},
		Edges: []evidence.Edge{{Caller: "api", Callee: "db"}, {Caller: "reports", Callee: "cache"}, {Caller: "api", Callee: "cache"}},
	}

	for name, c := range map[string]struct {
		entity   string
		severity harm.Severity
		wantKept bool
	}{
		"a caller":                     {entity: "api", severity: harm.Warning},
		"a caller of minor harm":       {entity: "api", severity: harm.Info, wantKept: true},
		"another client of a store":    {entity: "reports", severity: harm.Warning, wantKept: true},
		"a service with unknown calls": {entity: "blog", severity: harm.Warning, wantKept: true},
	} {
		s := &signal{severity: harm.Warning, step: time.Minute}
		s.Entity = c.entity
		s.Range = period

		state := &detect.State{Alerts: []*detect.Alert{{Owner: "db", Severity: c.severity, Range: period}}}
		d := &Detection{State: state, snapshot: snapshot, graph: incident.NewGraph(snapshot)}

		require.Equal(t, c.wantKept, !d.isInLedger(s), name)
	}
}

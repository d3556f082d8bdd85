package rca

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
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
		"returned by itself":          {harmed: minutes(10, 22), wantKept: true},
		"began by itself":             {harmed: minutes(5, 13), wantKept: true},
	} {
		e := episode.Episode{Alert: &detect.Alert{Status: detect.Holding}, Step: time.Minute}
		e.Entity = "api"
		e.Range = c.harmed

		kept := withoutPastEffects(&evidence.Snapshot{Range: minutes(17, 22)}, state, []episode.Episode{e})
		require.Equal(t, c.wantKept, len(kept) == 1, name)
	}
}

package silence_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/silence"
)

// callsWithOrphans returns a trace every 5 seconds in which web calls api. In the seconds from orphansSince, every
// other trace lacks the span of web.
func callsWithOrphans(orphansSince int) (traces []evidence.Trace) {
	for second := 0; second < end; second += 5 {
		spans := []evidence.Span{{Parent: -1, Entity: "web", Kind: int(otlp.KindClient)}, {Entity: "api", Kind: int(otlp.KindServer)}}
		if second >= orphansSince && second%10 == 0 {
			spans = []evidence.Span{{Parent: -1, Entity: "api", Kind: int(otlp.KindServer), Orphan: true}}
		}

		traces = append(traces, evidence.Trace{Start: at(second), Spans: spans})
	}
	return traces
}

func TestWarningsNameTheServicesWithIncompleteSpans(t *testing.T) {
	fault := evidence.Range{Start: at(stop), End: at(end)}

	for name, test := range map[string]struct {
		snapshot evidence.Snapshot
		want     string
	}{
		"SDK drops":         {evidence.Snapshot{Drops: []evidence.Drop{{Entity: "web", Range: fault}}}, "The SDK of web dropped spans"},
		"earlier drops":     {snapshot: evidence.Snapshot{Drops: []evidence.Drop{{Entity: "web", Range: evidence.Range{End: at(stop)}}}}},
		"unrelated service": {snapshot: evidence.Snapshot{Drops: []evidence.Drop{{Entity: "mailer", Range: fault}}}},
		"orphans":           {evidence.Snapshot{Traces: callsWithOrphans(stop)}, "Spans of web are missing"},
		"usual orphans":     {snapshot: evidence.Snapshot{Traces: callsWithOrphans(0)}},
		"spans are not due": {snapshot: evidence.Snapshot{Traces: callsWithOrphans(end - 15)}},
	} {
		test.snapshot.Complete = at(end)
		warnings := silence.Warnings(&test.snapshot, []string{"web", "api"}, fault)

		if test.want == "" {
			assert.Empty(t, warnings, name)
		} else if assert.Len(t, warnings, 1, name) {
			assert.Contains(t, warnings[0], test.want, name)
		}
	}
}

func TestBriefDropDoesNotExplainALongAbsence(t *testing.T) {
	s := &evidence.Snapshot{Drops: []evidence.Drop{{Entity: "web", Range: evidence.Range{Start: at(stop), End: at(stop + 60)}}}}

	assert.True(t, silence.DropsSpans(s, "web", evidence.Range{Start: at(stop), End: at(stop + 90)}))
	assert.False(t, silence.DropsSpans(s, "web", evidence.Range{Start: at(stop), End: at(end)}))
}

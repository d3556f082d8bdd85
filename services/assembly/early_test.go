package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// opentelemetry-collector-contrib#43876, #36291: parts of an error trace were dropped on other
// replicas while it was still open.
func TestEarlyKeepAppliesToOtherReplicas(t *testing.T) {
	first, second := newBench(t), newBench(t)
	defer first.close()
	defer second.close()
	first.voter.policies = probabilistic(1, 0.001)
	second.voter = first.voter
	second.crash() // restart with the shared sampler
	first.push(1, shop(1)...)
	first.wait(3 * time.Second) // loads the policies
	parts := shop(7)
	failing(parts[1].GetScopeSpans()[0].GetSpans()[0], "deadlock")
	first.push(2, parts[1])
	first.wait(time.Second)
	d := first.voter.decisions[traceOf(7)]
	require.Equal(t, []any{samplingv1.Verdict_VERDICT_KEEP, "errors", "0"}, []any{d.GetVerdict(), d.GetPolicy(), d.GetThreshold()})
	require.Zero(t, first.balanced().GetKept(), "the trace is still open")

	second.push(1, parts[0]) // with the root, without the error
	second.wait(3 * time.Second)
	require.Equal(t, uint64(2), second.balanced().GetKept())
	first.push(3, parts[1]) // a retry
	first.wait(31 * time.Second)
	require.Equal(t, uint64(2), first.balanced().GetKept())
	got, err := first.trace(7)
	require.NoError(t, err)
	require.Len(t, spansOf(got), 2)
	require.Equal(t, "ot=th:0", got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetTraceState())
	require.Empty(t, first.faults())
}

func TestNoEarlyKeepWithDropPolicy(t *testing.T) {
	b := newBench(t) // the default policies include a drop rule
	defer b.close()
	b.push(1, shop(1)...)
	b.wait(3 * time.Second)
	parts := unwanted(shop(7)...)
	failing(parts[1].GetScopeSpans()[0].GetSpans()[0], "deadlock")
	b.push(2, parts[1])
	b.wait(time.Second)
	b.push(3, parts[0])
	b.wait(31 * time.Second)
	require.Equal(t, samplingv1.Verdict_VERDICT_DROP, b.voter.decisions[traceOf(7)].GetVerdict())
	require.Equal(t, uint64(4), droppedFor(b.balanced(), reasonSampledOut))
}

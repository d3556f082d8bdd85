package recording

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// shop returns one trace per second in which front calls cart, whose clock is ahead, for 50 ms.
func shop(t *testing.T, traces int, ahead time.Duration) []*Trace {
	var r Recording
	for n := range traces {
		span := func(id, parent, kind int, from, to time.Duration) string {
			at := time.Duration(1767225600+n) * time.Second
			return fmt.Sprintf(`{"traceId":"%032x","spanId":"%016x","parentSpanId":"%016x","name":"op","kind":%d,"startTimeUnixNano":"%d","endTimeUnixNano":"%d"}`,
				n+1, id, parent, kind, at+from, at+to)
		}
		resource := func(host, spans string) string {
			return fmt.Sprintf(`{"resource":{"attributes":[{"key":"host.name","value":{"stringValue":%q}}]},"scopeSpans":[{"spans":[%s]}]}`, host, spans)
		}
		const ms = time.Millisecond
		require.NoError(t, r.Add(fmt.Appendf(nil, `{"resourceSpans":[%s,%s]}`,
			resource("front", span(1, 0, 2, 0, 100*ms)+","+span(2, 1, 3, 10*ms, 60*ms)), resource("cart", span(3, 2, 2, ahead+15*ms, ahead+55*ms)))))
	}
	return r.Traces()
}

func TestAlignCorrectsSkew(t *testing.T) {
	all := shop(t, 8, -time.Hour)
	require.Equal(t, tree.StartsBeforeParent, all[0].Tree.Findings[0].Kind)
	Align(all)

	for _, one := range all {
		require.True(t, one.Aligned())
		require.Empty(t, one.Tree.Findings)
		require.Equal(t, 100*time.Millisecond, time.Duration(one.Tree.End-one.Tree.Start))
		require.Equal(t, []string{"front", "cart"}, []string{one.Clocks[0].Host, one.Clocks[1].Host})
		require.Equal(t, skew.Known, one.Clocks[1].Status)
		ahead, uncertainty := one.Clocks[1].Midpoint()
		require.InDelta(t, -time.Hour, ahead, float64(uncertainty))

		path := one.Path()
		require.Empty(t, path.Warnings(one.Tree))
		require.Len(t, path.Segments, 5)
	}
}

func TestAlignGuessesFromFewCalls(t *testing.T) {
	all := shop(t, 3, -time.Hour)
	Align(all)

	for _, one := range all {
		require.Equal(t, 100*time.Millisecond, time.Duration(one.Tree.End-one.Tree.Start))
		require.True(t, one.Clocks[1].Guessed)
		require.NotEmpty(t, one.Path().Warnings(one.Tree))
	}
}

func TestAlignLeavesSynchronizedClocks(t *testing.T) {
	all := shop(t, 8, 0)
	Align(all)

	for _, one := range all {
		require.False(t, one.Aligned())
		require.Len(t, one.Clocks, 2)
	}
}

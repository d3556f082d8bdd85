package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/trace/tree"
)

func TestFlows(t *testing.T) {
	server := span{service: "a", name: "GET", kind: tree.Server, start: 100, end: 200}
	under := func(kind tree.Kind, service string, start, end uint64) span {
		return span{parent: 1, service: service, name: "x", kind: kind, start: start, end: end}
	}
	for name, c := range map[string]struct {
		trace *fakeTrace
		links map[int32]int
		want  []FlowKind
	}{
		"one span":                       {trace(server), nil, []FlowKind{Synchronous}},
		"awaited child":                  {trace(server, under(tree.Internal, "a", 110, 190)), nil, []FlowKind{Synchronous}},
		"child outlives parent":          {trace(server, under(tree.Internal, "a", 110, 290)), nil, []FlowKind{BackgroundTask}},
		"a callee whose clock is behind": {trace(server, under(tree.Server, "b", 150, 205)), nil, []FlowKind{Synchronous, Distributed}},
		"a callee that begins later":     {trace(server, under(tree.Server, "b", 300, 400)), nil, []FlowKind{BackgroundTask, Distributed}},
		"a message":                      {trace(server, under(tree.Producer, "a", 110, 120)), nil, []FlowKind{MessageQueue}},
		"message consumed by another service": {
			trace(server, under(tree.Producer, "a", 110, 120), span{parent: 2, service: "b", kind: tree.Consumer, start: 900, end: 990}), nil,
			[]FlowKind{MessageQueue, Distributed},
		},
		"a batch of messages": {trace(span{service: "b", kind: tree.Consumer, start: 1, end: 2}), map[int32]int{0: 20}, []FlowKind{MessageQueue, Batch}},
		"single link":         {trace(server), map[int32]int{0: 1}, []FlowKind{Synchronous}},
	} {
		t.Run(name, func(t *testing.T) {
			var kinds []FlowKind
			for _, f := range Flows(c.trace.tree, func(i int32) int { return c.links[i] }) {
				require.Positive(t, f.Spans)
				kinds = append(kinds, f.Kind)
			}
			require.Equal(t, c.want, kinds)
		})
	}
}

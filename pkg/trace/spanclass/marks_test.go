package spanclass

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
)

func TestMark(t *testing.T) {
	// Spans are in breadth-first order and numbered from 1. Times are in milliseconds.
	type span struct {
		parent     byte
		kind       tree.Kind
		start, end uint64
		node       Node
		want       Marks
	}
	const server, client, internal = tree.Server, tree.Client, tree.Internal
	ok, failed, canceled := Node{}, Node{Outcome: Error}, Node{Outcome: Error, Canceled: true}
	aborted := Node{Outcome: NoResponse, Canceled: true} // without an error status
	for name, spans := range map[string][]span{
		"probe": {{0, server, 0, 9, Node{Purpose: Probe}, Excluded}, {1, client, 1, 8, failed, Excluded}},
		"rejection after a failed call": {
			{0, server, 0, 9, Node{Outcome: CallerError}, 0}, {1, internal, 0, 9, failed, Excluded}, {2, client, 1, 8, failed, 0},
		},
		"rejection with an internal error": {
			{0, server, 0, 9, Node{Outcome: CallerError}, Excluded}, {1, internal, 0, 9, failed, Excluded}, {2, client, 1, 8, ok, 0},
		},
		"rejection after a handled failure": {
			{0, server, 0, 19, Node{Outcome: CallerError}, Excluded}, {1, client, 1, 8, failed, 0}, {1, client, 9, 18, ok, 0},
		},
		"rejection before a background failure": {{0, server, 0, 9, Node{Outcome: CallerError}, Excluded}, {1, client, 1, 900, failed, 0}},
		"rejection in a wrapped call": {
			{0, server, 0, 9, Node{Outcome: CallerError}, Excluded}, {1, client, 1, 8, failed, 0}, {2, client, 2, 7, Node{Outcome: CallerError}, Excluded},
		},
		"hedge": {
			{0, server, 0, 30, ok, 0}, {1, client, 2, 24, ok, 0}, {1, client, 17, 25, canceled, Excluded}, {3, server, 18, 26, failed, Excluded},
		},
		"hedge with a span per attempt": {
			{0, server, 0, 300, ok, 0},
			{1, internal, 0, 250, canceled, Abandoned},
			{1, internal, 200, 250, ok, 0},
			{2, client, 0, 249, canceled, Excluded},
			{3, client, 200, 250, ok, 0},
		},
		"a concurrent call fails": {
			{0, server, 0, 90, failed, 0}, {1, client, 1, 80, failed, 0}, {1, client, 1, 81, canceled, Excluded}, {3, server, 2, 82, failed, Excluded},
		},
		"cancellation at once":   {{0, server, 0, 9, failed, 0}, {1, client, 2, 5, canceled, Abandoned}},
		"timeout of the request": {{0, server, 0, 300, failed, 0}, {1, client, 2, 240, ok, 0}, {1, client, 2, 299, canceled, 0}},
		"unusable response":      {{0, server, 0, 50, failed, 0}, {1, client, 2, 44, ok, 0}, {1, client, 2, 45, canceled, Excluded}},
		"a concurrent call is rejected": {
			{0, server, 0, 50, Node{Outcome: CallerError}, Excluded},
			{1, client, 2, 44, Node{Outcome: CallerError}, Excluded},
			{1, client, 2, 45, canceled, Excluded},
		},
		"timeout while the callee waits for its own call": {
			{0, server, 0, 300, failed, 0}, {1, client, 0, 299, canceled, 0}, {2, server, 1, 299, ok, 0}, {3, client, 10, 500, ok, 0},
		},
		"timeout with a fallback": {{0, server, 0, 510, ok, 0}, {1, client, 0, 10, ok, 0}, {1, client, 0, 500, canceled, 0}},
		"timeout with a retry":    {{0, server, 0, 510, ok, 0}, {1, client, 0, 501, canceled, 0}, {1, client, 500, 505, ok, 0}},
		"timeout of the caller":   {{0, client, 0, 500, failed, 0}, {1, server, 1, 501, canceled, 0}},
		"user leaves":             {{0, server, 0, 9, canceled, Abandoned}, {1, client, 1, 9, canceled, Abandoned}, {2, server, 2, 9, canceled, Abandoned}},
		"user leaves, and the callee reports 500": {
			{0, server, 0, 9, canceled, Abandoned},
			{1, client, 1, 9, canceled, Abandoned},
			{2, server, 2, 11, failed, Abandoned},
			{3, client, 3, 4, failed, 0},
			{3, client, 4, 10, canceled, Abandoned},
		},
		"user leaves, and the servers report 200": {
			{0, server, 0, 19, ok, 0}, {1, client, 1, 20, aborted, Abandoned}, {2, server, 2, 21, ok, Abandoned}, {3, client, 3, 21, canceled, Abandoned},
		},
		"abort before a fallback":             {{0, server, 0, 503, ok, 0}, {1, client, 1, 500, aborted, 0}},
		"abort in a failed request":           {{0, server, 0, 500, failed, 0}, {1, client, 1, 500, aborted, 0}},
		"abort after the response":            {{0, server, 0, 9, ok, 0}, {1, client, 1, 500, aborted, 0}},
		"abort without a request":             {{0, client, 0, 500, aborted, 0}},
		"error at the end of a request":       {{0, server, 0, 500, ok, 0}, {1, client, 1, 500, canceled, 0}},
		"abort after a timeout of the caller": {{0, client, 0, 500, failed, 0}, {1, server, 1, 501, ok, 0}, {2, client, 2, 502, aborted, 0}},
		"closed stream":                       {{0, client, 0, 9000, Node{Purpose: Stream, Outcome: Error, Canceled: true}, Abandoned | LongRunning}},
		"long poll on a blocking command": {
			{0, server, 0, 910, ok, 0},
			{1, client, 0, 905, ok, LongRunning},
			{2, server, 0, 900, ok, LongRunning},
			{3, client, 1, 899, Node{Purpose: Wait}, LongRunning},
		},
		"job with a short wait": {{0, internal, 0, 900, ok, 0}, {1, client, 0, 2, Node{Purpose: Wait, Outcome: Error}, LongRunning}},
	} {
		var (
			in      []tree.Span
			nodes   []Node
			topDown []int32
		)
		for i, s := range spans {
			in = append(in, tree.Span{ID: id.Span{byte(i + 1)}, Parent: id.Span{s.parent}, Kind: s.kind, Start: (1 + s.start) * 1e6, End: (1 + s.end) * 1e6})
			in[i].Error = s.node.Outcome == Error
			nodes = append(nodes, s.node)
			topDown = append(topDown, int32(i))
		}
		Mark(new(tree.Builder).Build(in), topDown, nodes, fixedHistory{})

		for i, s := range spans {
			require.Equal(t, s.want, nodes[i].Marks, "%s: span %d", name, i+1)
		}
	}
}

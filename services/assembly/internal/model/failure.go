package model

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// deepestFailure returns the first of the deepest error spans, or tree.None. Responses such as 404
// are chosen only if there is no other error.
func (tv *TraceView) deepestFailure() int32 {
	if !slices.ContainsFunc(tv.Entries, func(e Entry) bool { return e.Failed() }) {
		return tree.None
	}
	depth := make([]int32, len(tv.Entries))
	for stack := slices.Clone(tv.Tree.Tops); len(stack) > 0; {
		i := stack[len(stack)-1]
		stack = append(stack[:len(stack)-1], tv.Tree.Children(i)...)
		if parentIndex := tv.Tree.Parent[i]; parentIndex != tree.None {
			depth[i] = depth[parentIndex] + 1
		}
	}
	best, bestRank := tree.None, -1
	for _, i := range tv.Tree.Order {
		rank := int(depth[i]) + len(depth)*BoolToInt(tv.spans[i].Failed)
		if tv.Entries[i].Failed() && rank > bestRank {
			best, bestRank = i, rank
		}
	}
	return best
}

// RecordedError returns the error message or exception of span i, or "". Frameworks often set the
// status on one span and record the exception on an internal span below it.
func (tv *TraceView) RecordedError(i int32) string {
	for queue := []int32{i}; len(queue) > 0; queue = queue[1:] {
		if text := tv.ownError(queue[0]); text != "" {
			return text
		}
		for _, c := range tv.Tree.Children(queue[0]) {
			if tv.spans[c].Kind <= tree.Internal {
				queue = append(queue, c)
			}
		}
	}
	return ""
}

// errorMessage describes the error of span i. The last resort is the span's name.
func (tv *TraceView) errorMessage(i int32) string {
	if text := tv.RecordedError(i); text != "" {
		return text
	}
	if errorType := tv.AttrText(i, "error.type"); errorType != "" {
		return tv.Operation(i) + " (" + errorType + ")"
	}
	return tv.Operation(i)
}

// ownError returns the error message of span i, else its last exception, else "".
func (tv *TraceView) ownError(i int32) (text string) {
	request, span := tv.Span(i)
	if message := request.StatusMessage(span); message != "" && tv.Entries[i].Failed() {
		return message
	}
	for event := range request.Events(span) {
		message, _ := request.EventOrLinkAttr(event, "exception.message")
		name, _ := request.EventOrLinkAttr(event, "exception.type")
		text = cmp.Or(message.Text(), name.Text(), text)
	}
	return text
}

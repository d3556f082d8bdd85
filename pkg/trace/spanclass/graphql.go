package spanclass

import (
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxGraphQLNameBytes is the length above which an operation counts as anonymous.
const maxGraphQLNameBytes = 128

// AppendGraphQL appends the GraphQL operation that a server or internal span executes, such as "query Cart". It appends
// nothing if there is none with a valid name, or if it is a subscription.
func AppendGraphQL(dst []byte, t *otlp.Traces, s *otlp.Span, kind uint8) []byte {
	if kind > otlp.KindServer {
		return dst
	}

	value, ok := t.SpanAttr(s, semconv.GraphQLOperationName.Keys()[0])
	if !ok {
		return dst
	}

	name, _ := value.StringBytes()
	if !isGraphQLName(name) {
		return dst
	}

	value, _ = t.SpanAttr(s, semconv.GraphQLOperationType.Keys()[0])

	switch operationType, _ := value.StringBytes(); {
	case hasPrefixFold(operationType, "subscription"):
		return dst
	case hasPrefixFold(operationType, "query"):
		dst = append(dst, "query "...)
	case hasPrefixFold(operationType, "mutation"):
		dst = append(dst, "mutation "...)
	}

	return append(dst, name...)
}

// isGraphQLName reports whether text has only the characters of a name. Clients choose it, and messages quote it.
func isGraphQLName(text []byte) bool {
	for _, c := range text {
		isLetter := 'a' <= toLower(c) && toLower(c) <= 'z'
		isDigit := '0' <= c && c <= '9'

		if !isLetter && !isDigit && c != '_' {
			return false
		}
	}

	return len(text) > 0 && len(text) <= maxGraphQLNameBytes
}

// EntryName returns the name of an entry with a route and a GraphQL operation, which may be empty.
func EntryName(route, graphQL string) string {
	if graphQL == "" {
		return route
	}

	return route + " [" + graphQL + "]"
}

// recordExecution updates the execution of the request of span i. The parent must have been visited. An operation
// within another one is a part of that.
func recordExecution(t *tree.Tree, nodes []Node, i int32) {
	n := &nodes[i]
	isNested := n.request != i && nodes[t.Parent[i]].inExecution

	n.inExecution = isNested || n.GraphQL != ""
	if isNested || n.GraphQL == "" {
		return
	}

	switch request := &nodes[n.request]; {
	case request.execution == tree.None:
		request.execution = i
	case request.execution != several && nodes[request.execution].GraphQL != n.GraphQL:
		request.execution = several
	}
}

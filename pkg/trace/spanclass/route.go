package spanclass

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// several is the backend or the execution of a request that has different ones, so that none can name it.
const several = tree.None - 1

// EntryOperation returns the two parts of the name that span i has in the request ledger; see EntryName. The route
// is its own name, unless it is the first span of a trace, has no route, and was forwarded to a backend that has one.
// graphQL is the only named operation that such a request executes, or "". nodes must have been marked.
func EntryOperation(t *tree.Tree, nodes []Node, i int32) (route, graphQL string) {
	route = nodes[i].Name
	if t.Parent[i] != tree.None || t.Spans[i].Kind != tree.Server {
		return route, ""
	}

	// There may be several proxies.
	request := &nodes[i]
	for request.execution == tree.None && request.backend >= 0 {
		backend := &nodes[request.backend]

		if IsRouteOf(request.Name, backend.Name) {
			route = backend.Name
		} else if !passesOn(request.Name, backend.Name) {
			break
		}

		request = backend
	}

	// Some servers name their span after the operation.
	if request.execution < 0 || strings.HasSuffix(route, nodes[request.execution].GraphQL) {
		return route, ""
	}

	return route, nodes[request.execution].GraphQL
}

// passesOn reports whether the span names of a proxy and its backend have the same route, or none.
func passesOn(proxy, backend string) bool {
	return proxy == backend || LacksRoute(proxy) && LacksRoute(backend)
}

// LacksRoute reports whether the name of a server span says nothing about its route, as in "GET".
func LacksRoute(name string) bool {
	_, ok := proxyMethod(name)
	return ok
}

// IsRouteOf reports whether a request whose name lacks a route could have had another name, which has one.
func IsRouteOf(unrouted, name string) bool {
	method, ok := proxyMethod(unrouted)
	return ok && hasRoute(name, method)
}

// proxyMethod reports whether a span name says nothing about the route. It also returns the HTTP method, if
// the name has one.
func proxyMethod(name string) (method string, ok bool) {
	method = strings.TrimPrefix(name, "HTTP ")
	if slices.Contains(known.HTTPMethods, method) {
		return method, true
	}
	return "", slices.Contains(known.ProxySpanNames, name)
}

// hasRoute reports whether a span name has an HTTP route and no other method than the given one, which may
// be empty.
func hasRoute(name, method string) bool {
	if strings.HasPrefix(name, "/") {
		return true
	}

	own, route, _ := strings.Cut(strings.TrimPrefix(name, "HTTP "), " ")
	isSameMethod := own == method || method == "" && slices.Contains(known.HTTPMethods, own)
	return route != "" && isSameMethod
}

// recordBackend updates the backend of the request that called span i. Retries have the same operation.
func recordBackend(t *tree.Tree, nodes []Node, i int32) {
	parent := t.Parent[i]
	if t.Spans[i].Kind != tree.Server || parent == tree.None || t.Spans[parent].Kind == tree.Producer {
		return
	}

	switch caller := &nodes[nodes[parent].request]; {
	case caller.backend == tree.None:
		caller.backend = i
	case caller.backend != several && nodes[caller.backend].Name != nodes[i].Name:
		caller.backend = several
	}
}

package spanclass

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// severalBackends is the backend of a request that calls different operations, and is thus not forwarded.
const severalBackends = tree.None - 1

// NamingSpan returns the span whose name is the operation of span i in the request ledger. That is i itself,
// unless it is the first span of a trace, has no route, and was forwarded to a backend that has one. nodes
// must have been marked.
func NamingSpan(t *tree.Tree, nodes []Node, i int32) int32 {
	if t.Parent[i] != tree.None || t.Spans[i].Kind != tree.Server {
		return i
	}

	// There may be several proxies.
	for proxy := i; nodes[proxy].backend >= 0; proxy = nodes[proxy].backend {
		method, isProxy := proxyMethod(nodes[proxy].Name)
		if !isProxy {
			break
		}

		if backend := nodes[proxy].backend; hasRoute(nodes[backend].Name, method) {
			return backend
		}
	}
	return i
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
	case caller.backend != severalBackends && nodes[caller.backend].Name != nodes[i].Name:
		caller.backend = severalBackends
	}
}

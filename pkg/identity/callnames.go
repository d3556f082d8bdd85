package identity

import (
	"net/netip"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// minServerName is the length from which the name of a server is unlikely to begin a span name by chance.
const minServerName = 4

// method is an RPC method, such as etcdserverpb.KV/Range, in the calls of one entity.
type method struct {
	caller *Entity
	name   string
}

// identifyByCallNames merges an endpoint at an internal IP address into the server that the RPC methods of all its calls show.
// The addresses of replicas change with each restart, and a call that fails or waits has no server span yet.
func (t *Table) identifyByCallNames(rows []*summary.Row) {
	responders := entity.Unique[method, *Entity]{}

	for _, r := range rows {
		if r.Role == summary.Call && r.Callee.Service != "" && isMethod(r.Name) {
			responders.Add(method{t.Sender(r.Service, r.Replica), r.Name}, t.Callee(&r.Key))
		}
	}

	servers := entity.Unique[*Entity, *Entity]{}
	isListed := map[*Entity]map[method]bool{}

	for _, r := range rows {
		if r.Role != summary.Call || !isMethod(r.Name) {
			continue
		}

		endpoint, m := t.Callee(&r.Key), method{t.Sender(r.Service, r.Replica), r.Name}
		if endpoint == nil || isListed[endpoint][m] || !endpoint.isInternalAddress() {
			continue
		}

		if isListed[endpoint] == nil {
			isListed[endpoint] = map[method]bool{}
		}

		isListed[endpoint][m] = true

		// The endpoint stands for itself if one of its methods shows no server.
		servers.Add(endpoint, t.serverOfMethod(m, responders, endpoint))
	}

	for _, endpoint := range t.filter(func(e *Entity) bool { return servers[e] != nil && servers[e] != e }) {
		server := servers[endpoint]
		endpoint.mergeInto(server, "The RPC methods of the calls to this address belong to it.")

		if !server.IsTraced {
			t.replicas.Add(endpoint.Name, endpoint.Name)
		}
	}
}

// serverOfMethod returns the service that answers the other calls of a method, or else the only sender without spans whose name
// begins the method, or else fallback.
func (t *Table) serverOfMethod(m method, responders entity.Unique[method, *Entity], fallback *Entity) *Entity {
	if responder := responders[m]; responder != nil {
		return responder
	}

	name := strings.ToLower(strings.TrimPrefix(m.name, "/"))
	isNamed := func(e *Entity) bool {
		return !e.IsTraced && e.Kind != entity.External && len(e.Name) >= minServerName && strings.HasPrefix(name, e.Name)
	}

	if server := t.only(m.caller.Service, isNamed); server != nil {
		return server
	}

	return fallback
}

// isMethod reports whether a span name has the form package.Service/Method. The name of an HTTP call, such as GET /health, says
// little about its server.
func isMethod(name string) bool {
	service, _, hasMethod := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	return hasMethod && strings.Contains(service, ".") && !strings.Contains(name, " ")
}

// isInternalAddress reports whether e is known only by a private or loopback IP address and a port.
func (e *Entity) isInternalAddress() bool {
	at, err := netip.ParseAddrPort(e.Name)
	return err == nil && e.Kind == entity.External && (at.Addr().IsPrivate() || at.Addr().IsLoopback())
}

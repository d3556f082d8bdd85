package entity

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// splitAddress returns the host and port of a URL or of a host with an optional port.
func splitAddress(address string) (host string, port uint16) {
	if !strings.Contains(address, "://") {
		address = "//" + address
	}

	u, err := url.Parse(address)
	isBareIPv6 := err == nil && strings.Count(u.Host, ":") > 1 && u.Host[0] != '['
	if err != nil || isBareIPv6 { // a socket or a bare IPv6 address
		return strings.TrimPrefix(address, "//"), 0
	}

	number, _ := strconv.ParseUint(u.Port(), 10, 16)
	return u.Hostname(), uint16(number)
}

// Host returns the host name or the IP address in the name of a database or an endpoint.
func (s Service) Host() string {
	host, _ := splitAddress(s.Name[strings.LastIndex(s.Name, "@")+1:])
	return host
}

// PeerAt returns the database, or the endpoint if system is empty, that r reaches at an address.
func (r *Resource) PeerAt(system, address string) Service {
	host, port := splitAddress(address)
	return r.ResolvePeer(spanclass.Peer{System: []byte(system), Location: []byte(host), Port: port, IsHost: host != ""})
}

// location holds the parts of the ID of an entity.
type location struct {
	system, host, namespace string
	port                    uint16
}

// locate splits an ID. It reduces the Kubernetes DNS names "cart.shop" and "cart-0.cart.shop.svc" to
// the name of their service. The host of a queue is its name.
func (x *Index) locate(s Service) (at location) {
	system, address, ok := strings.Cut(s.Name, "@")
	if !ok {
		system, address = "", s.Name
	}

	if isBroker(system) {
		return location{system: system, host: address}
	}

	at.system = canonicalSystem(system)
	at.host, at.port = splitAddress(address)
	at.namespace = s.Namespace
	switch first, rest, _ := strings.Cut(at.host, "."); {
	case x.namespaces[rest]:
		at.host, at.namespace = first, rest
	case s.Namespace != "" && WorkloadName(first) == strings.TrimSuffix(rest, "-headless"):
		at.host = WorkloadName(first)
	}

	return at
}

// canonicalSystem returns one name for the database systems that share a protocol.
func canonicalSystem(system string) string {
	switch system {
	case "mariadb":
		return "mysql"
	case "valkey":
		return "redis"
	case "postgres":
		return "postgresql"
	}
	return system
}

// listensOn reports whether a store has a port, which its ID omits if it is the default.
func (at location) listensOn(port uint16) bool {
	if at.port == port {
		return true
	}

	p := spanclass.Peer{System: []byte(at.system), Port: port}
	return at.port == 0 && string(p.AppendName(nil)) == at.system
}

// SameSystem reports whether two names, such as "postgres" and "postgresql", stand for the same database protocol.
func SameSystem(a, b string) bool { return canonicalSystem(a) == canonicalSystem(b) }

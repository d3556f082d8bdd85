package identity

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// protocols lists the protocols whose client libraries seldom create client spans. Only an error, or the name of an internal
// span, then shows the server.
var protocols = []string{"smtp", "ldap", "imap"}

// protocolOfSpan returns the protocol with which a span name begins, as LDAPOperationManager.execute does, or "".
func protocolOfSpan(name string) string {
	for _, p := range protocols {
		if len(name) >= len(p) && strings.EqualFold(name[:len(p)], p) {
			return p
		}
	}

	return ""
}

// protocolIn returns the protocol with which a word of a text in lower case begins, or "".
func protocolIn(text string) string {
	for _, p := range protocols {
		if at := strings.Index(text, p); at == 0 || at > 0 && !unicode.IsLetter(rune(text[at-1])) {
			return p
		}
	}

	return ""
}

// serverOf returns the only entity without spans that is named after a protocol, or nil. protocol may be empty.
func (t *Table) serverOf(user *Entity, protocol string) *Entity {
	if protocol == "" {
		return nil
	}

	return t.only(user.Service, func(e *Entity) bool { return !e.IsTraced && strings.HasPrefix(e.Name, protocol) })
}

// addProtocolServers adds the servers that only errors and internal spans name. An unknown server is named after its protocol.
func (t *Table) addProtocolServers(rows []*summary.Row) {
	for _, r := range rows {
		var protocol string

		c := t.callOf(&r.Key)

		switch {
		case c.name != "" && t.callees[c] == nil && protocolOfSpan(c.name) != "":
			protocol = protocolOfSpan(c.name)
		case r.Outcome == summary.Failed && t.callees[c] == nil && r.Callee.Service == "":
			protocol = protocolIn(strings.ToLower(r.Text))
			c = call{}
		}

		// A server of the protocol names it too.
		user := t.Sender(r.Service, r.Replica)
		if protocol == "" || !user.IsTraced || strings.Contains(user.Name, protocol) {
			continue
		}

		server := t.serverOf(user, protocol)
		if server == nil {
			server = t.add(entity.Resource{Service: entity.Service{Name: protocol, Environment: user.Environment}, Dependency: entity.External})
		}

		if c != (call{}) {
			t.callees[c] = server
		}
	}
}

// commonPorts has the ports that say nothing about their server.
var commonPorts = []string{"80", "443", "3000", "5000", "8000", "8080", "8081", "8443", "9000", "9090", "50051"}

// identifyAddresses merges an endpoint at a private IP address into the only named endpoint with the same uncommon port. A proxy
// reports the address that it has resolved, whereas other clients report the name.
func (t *Table) identifyAddresses() {
	isEndpoint := func(e *Entity) bool { return e.Kind == entity.External && !e.IsTraced }

	for _, e := range t.filter(isEndpoint) {
		at, err := netip.ParseAddrPort(e.Name)

		port := strconv.Itoa(int(at.Port()))
		if err != nil || !at.Addr().IsPrivate() || slices.Contains(commonPorts, port) {
			continue
		}

		other := t.only(e.Service, func(o *Entity) bool { return o != e && isEndpoint(o) && strings.HasSuffix(o.Name, ":"+port) })
		if other == nil {
			continue
		}

		if _, err := netip.ParseAddr(other.Host()); err != nil {
			e.mergeInto(other, "It is the only other endpoint with this port, which few servers use.")
		}
	}
}

// nameStoresAfterSenders gives a store that no span addresses the name under which it sends its own telemetry, if that is the
// name of its host. Users know it only by that name.
func (t *Table) nameStoresAfterSenders() {
	for _, e := range t.filter(func(e *Entity) bool { return e.Kind == entity.Database && !e.IsUsed }) {
		own := e.Service
		own.Name = e.Host()

		if evidence := e.Aliases[own.ID()]; evidence != "" && t.byID[own] == nil && !entity.SameSystem(e.system, own.Name) {
			named := t.add(entity.Resource{Service: own, Dependency: entity.Database})
			named.system = e.system

			e.mergeInto(named, evidence)
			delete(named.Aliases, own.ID())
		}
	}
}

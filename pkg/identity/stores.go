package identity

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// identifyStores merges the stores without an address into those that have one.
func (t *Table) identifyStores(rows []*summary.Row, links []Link) {
	isAddressed := map[*Entity]bool{}
	for _, e := range t.all {
		isAddressed[e] = e.IsUsed
	}

	for _, store := range t.unnamedStores() {
		if target, evidence := t.declaredStore(store, links); target != nil {
			store.mergeInto(target, evidence)
		}
	}

	t.learnFromErrors(rows)

	for _, store := range t.unnamedStores() {
		if target := t.addressedStoreOf(store, rows); target != nil {
			store.mergeInto(target, "Only calls without a connection lack an address, and the other queries of the same service go to this store.")
		}
	}

	for _, store := range t.unnamedStores() {
		if target := t.only(store.Service, func(e *Entity) bool { return !e.IsUsed && store.mayBe(e) && e.isNamedAfter(store.user) }); target != nil {
			store.mergeInto(target, "This store has no known callers, and is named after the caller.")
		}
	}

	// Several services may share a store.
	for _, store := range t.unnamedStores() {
		if target := t.only(store.Service, store.mayBe); target != nil && !isAddressed[target] && spanclass.DefaultPort(store.system) != 0 {
			store.mergeInto(target, "It is the only known store of this system, and no span has its address.")
		}
	}

	unnamed := t.unnamedStores()
	for _, store := range unnamed {
		target := t.only(store.Service, func(e *Entity) bool { return !e.IsUsed && store.mayBe(e) })
		if target == nil {
			continue
		}

		if !slices.ContainsFunc(unnamed, func(rival *Entity) bool { return rival != store && rival.mayBe(target) }) {
			store.mergeInto(target, "It is the only store without an address, and this is the only such store without callers.")
		}
	}
}

// addressedStoreOf returns the only store that the user of an unnamed store queries, if no query of the unnamed one
// succeeds. Otherwise it returns nil. A query that gets no connection has no address.
func (t *Table) addressedStoreOf(unnamed *Entity, rows []*summary.Row) *Entity {
	isQueried := map[*Entity]bool{}

	for _, r := range rows {
		if r.Role == summary.Call && r.Outcome == summary.OK && r.Detail != "" && r.Service == unnamed.user.ID() {
			isQueried[t.Callee(&r.Key)] = true
		}
	}

	// The commands of a key-value store often have no statement.
	if isQueried[unnamed] || spanclass.IsKeyValueSystem(unnamed.system) {
		return nil
	}

	return t.only(unnamed.Service, func(e *Entity) bool { return isQueried[e] && unnamed.mayBe(e) })
}

// isNamedAfter reports whether the name of a store has the name of a service as one of its parts, as hydra-db has hydra.
func (e *Entity) isNamedAfter(user *Entity) bool {
	host := e.Host()
	return strings.HasPrefix(host, user.Name+"-") || strings.HasSuffix(host, "-"+user.Name)
}

func (t *Table) unnamedStores() []*Entity {
	return t.filter(func(e *Entity) bool { return e.user != nil })
}

// mayBe reports whether nothing contradicts that the unnamed store e is the store named.
func (e *Entity) mayBe(named *Entity) bool {
	if named.Kind != entity.Database || named.user != nil || !mayShareScope(e.Service, named.Service) {
		return false
	}

	// Without a known system, only its statements have shown that e is a store.
	if spanclass.DefaultPort(e.system) == 0 {
		return !spanclass.IsKeyValueSystem(named.system) && e.system != "sqlite"
	}

	return entity.SameSystem(e.system, named.system)
}

// declaredStore returns the only declared dependency of the user of an unnamed store that may be this store.
func (t *Table) declaredStore(store *Entity, links []Link) (found *Entity, evidence string) {
	for _, l := range links {
		if l.Kind != Dependency || !entity.MatchService(l.From, store.user.ID()) {
			continue
		}

		switch target := t.targetOf(l, store.user); {
		case target == nil, !store.mayBe(target):
		case found != nil:
			return nil, ""
		default:
			found = target
			evidence = l.Evidence
		}
	}

	return found, evidence
}

// learnFromErrors identifies the target of a call without an address by its errors, unless they name several entities.
func (t *Table) learnFromErrors(rows []*summary.Row) {
	named := entity.Unique[call, *Entity]{}

	for _, r := range rows {
		c, callee := t.callOf(&r.Key), t.Callee(&r.Key)
		isUnnamed := callee == nil || callee.user != nil
		if r.Text == "" || c.caller == nil || !isUnnamed {
			continue
		}

		mentions := t.Mentions(c.caller, r.Text)
		if len(mentions) == 0 && callee != nil {
			mentions = t.addMentionedStore(callee, r.Text)
		}

		for _, e := range mentions {
			named.Add(c, e)
		}
	}

	targets := entity.Unique[*Entity, *Entity]{}

	for c, target := range named {
		if target != nil {
			targets.Add(t.storeOf(c, target), target)
		}
	}

	for c, target := range named {
		t.callees[c] = cmp.Or(t.callees[c], target)
	}

	for _, store := range t.unnamedStores() {
		if target := targets[store]; target != nil {
			const evidence = "An error of its calls named the host of this entity."

			store.mergeInto(target, evidence)
			t.Learned = append(t.Learned, Link{Kind: Alias, From: store.ID(), To: target.ID(), Evidence: evidence})
		}
	}
}

// addressPattern matches a host and its port, with or without its resolved address between them.
var addressPattern = regexp.MustCompile(`([\w.-]+)(?:/[\d.]*)?"?(?: \([\d.]+\))?(?::|,? port )(\d+)`)

// addMentionedStore adds the store that an error of an unnamed store names, although nothing else knows it. Only the
// default port of its system tells its address from others.
func (t *Table) addMentionedStore(unnamed *Entity, text string) []*Entity {
	port := spanclass.DefaultPort(unnamed.system)
	caller := entity.Resource{Service: unnamed.user.Service}

	for _, match := range addressPattern.FindAllStringSubmatch(text, -1) {
		if port != 0 && match[2] == strconv.Itoa(int(port)) {
			return []*Entity{t.add(entity.Resource{Service: caller.PeerAt(unnamed.system, match[1]), Dependency: entity.Database})}
		}
	}

	return nil
}

// storeOf returns the unnamed store that an error of a call shows to be target, or nil.
func (t *Table) storeOf(c call, target *Entity) *Entity {
	if store := t.callees[c]; store != nil {
		if hasUnknownKind := target.Kind == "" && !target.IsTraced; hasUnknownKind || store.mayBe(target) {
			return store
		}

		return nil
	}

	// An attempt to connect has no statement that would show its store.
	for other, callee := range t.callees {
		if other.caller == c.caller && callee == target {
			return nil
		}
	}

	return t.only(c.caller.Service, func(e *Entity) bool { return e.user == c.caller && e.mayBe(target) })
}

// hostPattern matches a host name that is marked as one: by a port, a resolved address, a URL or a keyword.
// A bare word would also match the names of tables and users.
var hostPattern = regexp.MustCompile(`([\w.-]+)(?:(?:/[\d.]*)?:\d{2,5}\b|"? \(\d+\.)|(?:://|\bhost[=: ]+['"]?|\d \()([\w.-]+)`)

// nameAfterPort matches the name that follows an IP address and its port, as in "10.0.0.7:5432 (db)".
var nameAfterPort = regexp.MustCompile(`:(\d{2,5}) \(([\w.-]+)\)`)

// portPattern matches the port that follows a host name.
var portPattern = regexp.MustCompile(`^(?:/[\d.]*)?['"]?(?: \([\d.]+\))?(?::|,? port[ =])(\d{2,5})\b`)

// hasOtherPort reports whether the name of e and an address of its host have different ports. One host may run many servers.
func (e *Entity) hasOtherPort(address string) bool {
	return address != e.Host() && !strings.HasSuffix(e.Name, e.Host()) && !strings.HasSuffix(e.Name, address)
}

// Mentions returns the other entities whose hosts appear in a text of an entity.
func (t *Table) Mentions(author *Entity, text string) (found []*Entity) {
	text = nameAfterPort.ReplaceAllString(strings.ToLower(text), ":$1 $2:$1")

	for _, at := range hostPattern.FindAllStringSubmatchIndex(text, -1) {
		start, end := max(at[2], at[4]), max(at[3], at[5]) // one of the two groups has matched
		host := text[start:end]

		address := host
		if port := portPattern.FindStringSubmatch(text[end:]); port != nil {
			address += ":" + port[1]
		}

		e := t.only(author.Service, func(e *Entity) bool {
			return e.isAt(host) && !e.hasOtherPort(address) || e.Name == host || e.Replicas[host] || address != host && e.Aliases[address] != ""
		})

		if e == nil {
			e = t.storeAt(author, address)
		}
		if e != nil && e != author && !slices.Contains(found, e) {
			found = append(found, e)
		}
	}

	if server := t.serverOf(author, protocolIn(text)); server != nil && len(found) == 0 && server != author {
		return []*Entity{server}
	}

	return found
}

// storeAt returns the only store of an entity that may be at an IP address and port, or nil. Spans often have the name of a
// host, whereas the error of a connection has its IP address.
func (t *Table) storeAt(user *Entity, address string) *Entity {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil
	}

	return t.only(user.Service, func(e *Entity) bool {
		if _, isUsed := user.Dependencies[e]; !isUsed || e.Kind != entity.Database || e.IsUnnamed() {
			return false
		}

		_, errIP := netip.ParseAddr(e.Host())
		hasName := errIP != nil

		system, _, _ := strings.Cut(e.Name, "@")
		hasDefaultPort := strings.HasSuffix(e.Name, "@"+e.Host()) && int(spanclass.DefaultPort(system)) == int(at.Port())

		return hasName && (hasDefaultPort || strings.HasSuffix(e.Name, ":"+strconv.Itoa(int(at.Port()))))
	})
}

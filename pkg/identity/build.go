package identity

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// New returns the table for some telemetry. Of two aliases from one entity, the first applies.
func New(senders []Sender, rows []*summary.Row, links []Link) *Table {
	t := &Table{
		byID: map[entity.Service]*Entity{}, senders: map[source]*Entity{}, callees: map[call]*Entity{},
		responders: entity.Unique[call, *Entity]{}, replicas: entity.Unique[string, string]{}, workloads: map[workload][]*Entity{},
	}

	senders = withSendersOf(rows, senders)
	t.index = newIndex(senders, rows)

	t.addServices(senders)
	t.addCallees(rows)
	t.addOtherSenders(senders)
	t.addProtocolServers(rows)
	t.identifyByCallNames(rows)
	t.identifyAddresses()
	t.nameStoresAfterSenders()
	t.applyAliases(links)
	t.identifyStores(rows, links)
	t.addDependencies(rows, links)
	t.setLabels()

	return t
}

// withSendersOf adds the senders that only rows mention, as happens at a series limit.
func withSendersOf(rows []*summary.Row, senders []Sender) []Sender {
	type signalSource struct {
		source
		signal entity.Signal
	}

	known := map[signalSource]bool{}
	for _, s := range senders {
		known[signalSource{s.source(), s.Signal}] = true
	}

	senders = slices.Clip(senders)

	for _, r := range rows {
		key := signalSource{source{r.Service, r.Replica}, entity.Traces}
		if r.Role == summary.Log {
			key.signal = entity.Logs
		}

		if !known[key] {
			known[key] = true
			senders = append(senders, Sender{entity.Resource{Service: entity.ParseService(r.Service), Instance: r.Replica}, key.signal})
		}
	}

	return senders
}

func (s *Sender) source() source { return source{s.Service.ID(), s.Replica()} }

func newIndex(senders []Sender, rows []*summary.Row) *entity.Index {
	var traced, others []entity.Resource

	for _, s := range senders {
		if s.Signal == entity.Traces {
			traced = append(traced, s.Resource)
		} else {
			others = append(others, s.Resource)
		}
	}

	seen := map[summary.Peer]bool{}

	for _, r := range rows {
		if r.Peer.ID != "" && !isUnnamedStore(r.Peer) && !seen[r.Peer] {
			seen[r.Peer] = true
			traced = append(traced, entity.Resource{Service: entity.ParseService(r.Peer.ID), Dependency: r.Peer.Kind})
		}
	}

	return entity.NewIndex(traced, others)
}

func isUnnamedStore(p summary.Peer) bool { return p.Kind == entity.Database && p.Address == "" }

func systemOf(name string) string {
	system, _, _ := strings.Cut(name, "@")
	return system
}

func (t *Table) addServices(senders []Sender) {
	for _, s := range senders {
		if s.Signal == entity.Traces {
			e := t.add(t.index.Resolve(s.Resource))
			e.IsTraced = true
			t.assign(s, e, "It runs in the same pod.")
		}
	}
}

func (t *Table) assign(s Sender, e *Entity, evidence string) {
	t.senders[s.source()] = e
	e.addAlias(s.Service.ID(), evidence)

	if replica := s.Replica(); replica != "" {
		e.Replicas[replica] = true
	}

	r := t.index.Locate(s.Resource)
	if r.Namespace == "" {
		return
	}

	for _, w := range []workload{{r.Namespace, r.Workload.Name}, {r.Namespace, r.Pod}, {"", r.Host}} {
		if w.name != "" && !slices.Contains(t.workloads[w], e) {
			t.workloads[w] = append(t.workloads[w], e)
		}
	}
}

// addCallees finds the target of each call. A call without a server span goes where the same call went otherwise.
func (t *Table) addCallees(rows []*summary.Row) {
	for _, r := range rows {
		if r.Callee.Service == "" || r.Role != summary.Call {
			continue
		}

		c, responder := t.callOf(&r.Key), t.Callee(&r.Key)
		t.responders.Add(c, responder)
		t.replicas.Add(r.Peer.Address, r.Callee.Replica)
	}

	for _, r := range rows {
		c := t.callOf(&r.Key)
		isAnswered := r.Callee.Service != "" && r.Role != summary.Send

		if responder := t.responders[c]; responder != nil {
			t.callees[c] = responder
			responder.addAlias(c.peer.Address, "Its spans answer the calls to this address.")
		} else if c.peer != (summary.Peer{}) && !isAnswered && t.callees[c] == nil {
			t.callees[c] = t.addPeer(c)
			t.callees[c].IsUsed = true
		}
	}
}

func (t *Table) addPeer(c call) *Entity {
	switch {
	case isUnnamedStore(c.peer):
		return t.addUnnamedStore(c)
	case c.peer.ID != "":
		return t.add(t.index.ResolveID(c.peer.ID, c.peer.Kind))
	}

	return t.add(entity.Resource{Service: entity.Service{Name: c.peer.Address, Environment: c.caller.Environment}, Dependency: c.peer.Kind})
}

// addUnnamedStore keeps the stores of different callers apart, because nothing shows that they are one.
func (t *Table) addUnnamedStore(c call) *Entity {
	described := entity.ServiceName(c.peer.ID)

	name := c.caller.Service
	name.Name = "the " + strings.TrimSpace(described+" database") + " of " + c.caller.Name

	e := t.add(entity.Resource{Service: name, Dependency: entity.Database})
	e.user = c.caller
	e.PeerID = c.peer.ID
	e.system = systemOf(described)

	return e
}

// addOtherSenders assigns the senders of metrics and logs. Exporters come first, because they define stores.
func (t *Table) addOtherSenders(senders []Sender) {
	// A host is shared if it has a traced service, or two senders of one signal.
	isShared := map[string]bool{}
	firstSender := map[[2]string]string{}

	for _, s := range senders {
		key := [2]string{s.host(), string(s.Signal)}
		firstSender[key] = cmp.Or(firstSender[key], s.Service.Name)
		isShared[s.host()] = isShared[s.host()] || s.Signal == entity.Traces || firstSender[key] != s.Service.Name

		if r := t.index.Resolve(s.Resource); r.Dependency != "" && t.senders[s.source()] == nil {
			t.assign(s, t.add(r), "It reports the metrics of this store.")
		}
	}

	for _, s := range senders {
		if t.senders[s.source()] == nil {
			e, evidence := t.ownerOf(s, isShared)
			t.assign(s, e, evidence)
		}
	}
}

func (s *Sender) host() string { return cmp.Or(s.Target, s.Pod, s.Host) }

// ownerOf returns the entity of a sender without spans, and the evidence for that.
func (t *Table) ownerOf(s Sender, isShared map[string]bool) (owner *Entity, evidence string) {
	r := t.index.Resolve(s.Resource)
	name, host := r.Service.Name, s.host()

	if e := t.byID[r.Service]; r.IsUnnamed() || e != nil && (e.IsTraced || e.Kind != "") {
		return t.add(r), "It has the same name, pod, process or address."
	}

	rules := []struct {
		evidence string
		matches  func(*Entity) bool
	}{
		{"It has the same name, and no other namespace or environment.", func(e *Entity) bool { return e.Name == name && e.IsTraced }},
		{"Its name is the host of this dependency.", func(e *Entity) bool { return e.isAt(name) }},
		{"It is the only sender on the host of this dependency.", func(e *Entity) bool { return e.isAt(host) && !isShared[host] }},
		{"It has the host of this store and the name of its system.", func(e *Entity) bool { return e.isAt(host) && entity.SameSystem(e.system, name) }},
		{"It has no host, and the name of the system of only this store.", func(e *Entity) bool { return host == "" && entity.SameSystem(e.system, name) }},
		{"It has the same name, and no other namespace or environment.", func(e *Entity) bool { return e.Name == name }},
	}
	for _, rule := range rules {
		if e := t.only(r.Service, rule.matches); e != nil {
			return e, rule.evidence
		}
	}

	return t.add(r), "It runs in the same pod."
}

// isAt reports whether e is a store or an endpoint on a host.
func (e *Entity) isAt(host string) bool {
	hasAddress := e.Kind == entity.External || e.Kind == entity.Database && e.user == nil
	return hasAddress && host != "" && strings.Contains(e.Name, host) && e.Host() == host
}

func (t *Table) applyAliases(links []Link) {
	for _, l := range links {
		if l.Kind != Alias {
			continue
		}

		for _, e := range t.filter(func(e *Entity) bool { return entity.MatchService(l.From, e.ID()) }) {
			if target := t.targetOf(l, e); target != nil {
				e.mergeInto(target, l.Evidence)
			}
		}
	}
}

// targetOf returns the entity that l.To means for the entity from, or nil if that is ambiguous. A target without
// telemetry is created.
func (t *Table) targetOf(l Link, from *Entity) *Entity {
	candidates := t.Find(l.To)
	if len(candidates) == 0 {
		name := entity.ParseService(l.To)
		name.Environment = cmp.Or(name.Environment, from.Environment)

		return t.add(entity.Resource{Service: name, Dependency: from.Kind})
	}

	isID := l.To != entity.ServiceName(l.To)
	if len(candidates) == 1 && (isID || mayEqual(from.Environment, candidates[0].Environment)) {
		return candidates[0]
	}

	return t.only(from.Service, func(e *Entity) bool { return slices.Contains(candidates, e) })
}

func (t *Table) addDependencies(rows []*summary.Row, links []Link) {
	for _, r := range rows {
		caller := t.Sender(r.Service, r.Replica)
		caller.addDependency(t.Callee(&r.Key), "Its spans show the calls.")

		if r.Role == summary.Send && r.Callee.Service != "" {
			caller.addDependency(t.Sender(r.Callee.Service, ""), "Its messages are consumed there.")
		}
	}

	for _, l := range links {
		if l.Kind != Dependency {
			continue
		}

		for _, e := range t.Find(l.From) {
			e.addDependency(t.targetOf(l, e), l.Evidence)
		}
	}
}

func (e *Entity) addDependency(target *Entity, evidence string) {
	if target != nil && target != e && e.Dependencies[target] == "" {
		e.Dependencies[target] = evidence
		target.IsUsed = true
	}
}

func (t *Table) setLabels() {
	all := t.Entities()

	uses := map[string]int{}
	for _, e := range all {
		uses[e.Name]++
	}

	for _, e := range all {
		if uses[e.Name] > 1 {
			e.Label = e.Service.Label()
		}
	}
}

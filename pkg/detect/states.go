package detect

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/detect/state"
)

const (
	// A table is built again if the profile has grown: at once up to fewSenders, and otherwise after minTableAge.
	fewSenders  = 200
	minTableAge = 30 * time.Second
	// maxTableAge bounds the names that a table has cached.
	maxTableAge = time.Hour
)

// naming keeps the identity table by which series and Kubernetes objects are named.
type naming struct {
	namer *series.Namer
	// These describe the input of the table.
	built               int64
	senders, operations int
	settings            *Settings
}

// name sets the names of a window, and the subjects of its points. The senders must have been counted.
func (n *naming) name(w *window) {
	w.Settings = cmp.Or(w.Settings, n.settings, &Settings{})

	// Logs are named too, but they alone justify no newer table.
	isNeeded := len(w.Points) > 0 || !w.Kubernetes.IsEmpty()

	if n.namer == nil || n.settings != w.Settings || n.isOutdated(w, isNeeded) {
		p := w.profile
		*n = naming{
			namer: series.NewNamer(p.Table(w.Settings.Links), p.Senders),
			built: w.End, senders: len(p.Senders), operations: len(p.Operations), settings: w.Settings,
		}
	}

	w.names = n.namer
	w.Points = n.namer.Name(w.Points)
}

func (n *naming) isOutdated(w *window, isNeeded bool) bool {
	age := elapsed(n.built, w.End)
	hasNewSenders := len(w.profile.Senders) != n.senders
	hasGrown := hasNewSenders || len(w.profile.Operations) != n.operations

	return age >= maxTableAge || isNeeded && (hasGrown && age >= minTableAge || hasNewSenders && n.senders <= fewSenders)
}

func elapsed(from, to int64) time.Duration { return time.Duration(to-from) * time.Millisecond }

func (d *Detector) stepStates(w *window) []state.State {
	return d.States.Step(&state.Input{
		End: w.End, Symptoms: w.Settings.Symptoms, Names: w.names, Points: w.Points, Samples: w.Samples, Kubernetes: w.Kubernetes,
	})
}

func (w *window) observeStates(states []state.State) {
	for _, s := range states {
		w.observe(&Observation{
			Subject: Subject{Operation{Class: Entity, Service: s.Entity}, Harm{Kind: Kind(s.Symptom), Owner: s.Owner}},
			State:   &State{Since: s.Since, Severity: s.Severity}, Statement: s.Statement,
		})
	}
}

// excuseStops refutes the absence of the entities that were stopped on purpose.
func (d *Detector) excuseStops(w *window) {
	for i := range w.observations {
		o := &w.observations[i]
		if !o.IsBad {
			continue
		}

		last := w.lastSeen(o.Subject)
		if last == 0 {
			continue
		}

		id := w.names.Service(o.Service, "")

		switch {
		case d.States.WasStopped(id, last), o.Kind == SilentReplica && (d.States.WasReduced(id, last) || d.wasDrained(w, o.Subject, last)):
			o.refute()
		case d.States.AwaitsStatus(id, last, w.End):
			o.For = max(o.For, time.Hour)
		}
	}
}

// lastSeen returns the latest window with the work or the replica that a subject misses. It returns 0 for other subjects.
func (w *window) lastSeen(s Subject) int64 {
	switch s.Kind {
	case Silence, StoppedWork:
		if op := w.profile.byKey[s.Operation]; op != nil {
			return op.Last
		}
	case Missing:
		return w.profile.byService[s.Service].LastRequest
	case SilentReplica:
		replicas := w.profile.byService[s.Service].Replicas
		if i := slices.IndexFunc(replicas, func(r *replica) bool { return r.Name == s.Name }); i >= 0 {
			return replicas[i].Last
		}
	default:
	}

	return 0
}

// wasDrained reports whether the node of a silent replica was drained.
func (d *Detector) wasDrained(w *window, s Subject, at int64) bool {
	if len(d.States.Stops) == 0 {
		return false
	}

	for _, host := range w.hostsOf(s.Name) {
		if d.States.WasStopped(w.names.Host(host), at) {
			return true
		}
	}

	return false
}

// hostsOf returns the hosts from which a replica has sent any signal.
func (w *window) hostsOf(replica string) []string {
	if w.hosts == nil {
		w.hosts = map[string][]string{}

		for sender := range w.profile.Senders {
			if name := sender.Replica(); sender.Host != "" && !slices.Contains(w.hosts[name], sender.Host) {
				w.hosts[name] = append(w.hosts[name], sender.Host)
			}
		}
	}

	return w.hosts[replica]
}

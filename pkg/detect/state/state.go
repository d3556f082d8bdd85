// Package state finds the entities that are in a bad state, such as a crash loop or a full disk. A state needs no profile.
// The table of metrics and the symptoms of the knowledge base define the states.
//
// A Tracker sees each point once, and keeps only what the conditions need. Times are in Unix milliseconds. Nothing in the
// package is safe for concurrent use.
package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxPause is the longest time between two signs of one state. Kubernetes restarts a container and repeats an event at
	// least every five minutes.
	maxPause = 6 * time.Minute
	// maxSeries limits the tracked series, and maxEntries each other table. Further ones are ignored until others expire.
	maxSeries  = 50_000
	maxEntries = 10_000
)

// The symptoms that the code refers to.
const (
	crashLoop       = "crash_loop"
	oomKill         = "oom_kill"
	oomKills        = "oom_kills"
	imagePull       = "image_pull"
	unschedulable   = "unschedulable"
	pendingPods     = "pending_pods"
	failedProbes    = "failed_probes"
	missingReplicas = "missing_replicas"
	unroutable      = "unroutable"
	nodeNotReady    = "node_not_ready"
	failedScrapes   = "failed_scrapes"
	failedJob       = "failed_job"
	missedJob       = "missed_job"
	unreachable     = "unreachable"
	stopped         = "stopped"
)

// Symptom is a symptom of the knowledge base that has a severity.
type Symptom struct {
	Name string
	// Description is a noun phrase.
	Description string
	// Severity is "info", "warning" or "critical".
	Severity string
	// Text, if set, matches the log records and the Kubernetes events that show the symptom.
	Text *wordmatch.Pattern
	// For is the time for which the text must recur. Without Text, it is the time for which the states of the metrics of an
	// entity must last together.
	For time.Duration
	// Every, if set, is the longest mean time between the occurrences of the text.
	Every time.Duration
}

// Input is the telemetry of one window.
type Input struct {
	End      int64
	Symptoms []Symptom
	Names    *series.Namer
	// Points must have their subjects. The points of each series are sorted by time.
	Points  []series.Point
	Samples []*summary.Sample
	Kubernetes
}

// State is a symptom that an entity has.
type State struct {
	Key
	// Owner is the node that was not ready when the state began, or else the entity.
	Owner     string
	Since     int64
	Severity  string
	Statement string
}

// Key identifies a State.
type Key struct{ Entity, Symptom string }

// sign is one reason for a State.
type sign struct {
	Key
	instance string
	since    int64
	text     string
}

// onset is the part of a State that stays the same while any sign of it remains.
type onset struct {
	Since int64
	// Owner is empty until the state has been reported.
	Owner string
}

// Tracker follows the states of one tenant. The zero value is ready to use. Its fields are exported only for encoding/gob.
type Tracker struct {
	Series    map[uint64]*track
	Exporters map[target]*exporter
	Texts     map[textKey]*recurrence
	Problems  map[problemKey]*problem
	Onsets    map[Key]onset
	// Watched has the latest window in which the watcher knew a problem of each entity.
	Watched map[string]int64
	Stops   map[string]*stop
	// Expired is the window in which the ended series were last removed.
	Expired int64

	// index is nil until it has been built. active has the series for which a condition holds.
	index  map[indexKey][]*track
	active map[uint64]*track
}

// Step adds a window, and returns the states that hold at its end, sorted by entity and symptom.
func (t *Tracker) Step(in *Input) []State {
	t.prepare(in.End)

	t.addPoints(in)
	t.addLogs(in)
	t.addEvents(in)
	t.addReports(in)

	signs := slices.Concat(t.metricSigns(in.End), t.exporterSigns(in.End), t.textSigns(in))
	t.noteStops(signs, in.End)

	problems := t.problemSigns(in.End)
	signs = slices.DeleteFunc(signs, func(s sign) bool { return t.isWatched(s) || t.followsStop(s) })

	return t.report(append(signs, problems...), in)
}

// prepare allocates the tables, and removes the series that have ended.
func (t *Tracker) prepare(now int64) {
	allocate(&t.Series)
	allocate(&t.Exporters)
	allocate(&t.Texts)
	allocate(&t.Problems)
	allocate(&t.Watched)
	allocate(&t.Stops)

	if elapsed(t.Expired, now) >= maxPause {
		t.Expired = now
		t.index = nil

		maps.DeleteFunc(t.Series, func(_ uint64, s *track) bool { return elapsed(s.Seen, now) > max(deletedJobTime, s.lifetime()) })
		maps.DeleteFunc(t.Watched, func(_ string, at int64) bool { return elapsed(at, now) > watchedTime })
		maps.DeleteFunc(t.Stops, func(_ string, s *stop) bool { return elapsed(s.latest(), now) > stopTime })
	}

	if t.index == nil {
		t.buildIndex()
	}
}

// report combines the signs of each state.
func (t *Tracker) report(signs []sign, in *Input) (states []State) {
	slices.SortFunc(signs, func(a, b sign) int {
		return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Symptom, b.Symptom), cmp.Compare(a.since, b.since), cmp.Compare(a.text, b.text))
	})

	signs = slices.CompactFunc(signs, func(a, b sign) bool { return a.Key == b.Key })

	onsets := make(map[Key]onset, len(signs))
	for _, s := range signs {
		o := t.Onsets[s.Key]
		o.Since = cmp.Or(o.Since, s.since)
		onsets[s.Key] = o
	}

	for _, s := range signs {
		symptom, o := find(in.Symptoms, s.Symptom), onsets[s.Key]
		if symptom == nil || symptom.Text == nil && elapsed(o.Since, in.End) < symptom.For {
			continue
		}

		o.Owner = cmp.Or(o.Owner, failedNode(s.Entity, o.Since, onsets, in.Names), s.Entity)
		onsets[s.Key] = o

		states = append(states, State{
			Key: s.Key, Owner: o.Owner, Since: o.Since, Severity: symptom.Severity,
			Statement: fmt.Sprintf("%s has %s. %s", entity.ServiceName(s.Entity), symptom.Description, s.text),
		})
	}

	t.Onsets = onsets

	return states
}

// failedNode returns a node of an entity that was not ready at about a time, or "".
func failedNode(id string, at int64, onsets map[Key]onset, names *series.Namer) string {
	for _, host := range names.Hosts(id) {
		if o, isDown := onsets[Key{host, nodeNotReady}]; isDown && elapsed(at, o.Since) <= time.Minute {
			return host
		}
	}

	return ""
}

// find returns the symptom with a name, or nil.
func find(symptoms []Symptom, name string) *Symptom {
	for i := range symptoms {
		if symptoms[i].Name == name {
			return &symptoms[i]
		}
	}

	return nil
}

func allocate[K comparable, V any](m *map[K]V) {
	if *m == nil {
		*m = map[K]V{}
	}
}

// entry returns the value of a key, which it adds if necessary. Beyond maxEntries, the value is not kept.
func entry[K comparable, V any](m map[K]*V, key K) *V {
	v := m[key]
	if v == nil {
		if v = new(V); len(m) < maxEntries {
			m[key] = v
		}
	}

	return v
}

func elapsed(from, to int64) time.Duration { return time.Duration(to-from) * time.Millisecond }

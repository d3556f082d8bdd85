package rank

import (
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const faultStart evidence.Time = 1_700_000_000_000

var testWindow = symptom.Window{
	Fault:    evidence.Range{Start: faultStart, End: faultStart.Add(time.Minute)},
	Baseline: []evidence.Range{{Start: faultStart.Add(-time.Hour), End: faultStart}},
}

// scenario builds the arguments of Rank. A subject is an entity or "caller>callee".
type scenario struct {
	snapshot     evidence.Snapshot
	observations []symptom.Observation
	model        Model
}

// shop returns a healthy system in which every service has one instance on each of two nodes.
func shop() *scenario {
	s := &scenario{}
	for _, id := range []string{"api", "pay", "web"} {
		seen := evidence.Range{Start: testWindow.Baseline[0].Start, End: testWindow.Fault.End}
		s.snapshot.Entities = append(s.snapshot.Entities, evidence.Entity{ID: id, Kind: evidence.Service, Instances: []evidence.Instance{
			{ID: id + "-0", Version: "1", Host: "node-0", Seen: seen}, {ID: id + "-1", Version: "1", Host: "node-1", Seen: seen},
		}})

		for _, kind := range []symptom.Kind{symptom.Latency, symptom.Errors, symptom.SelfTime, symptom.CPU, symptom.Retries} {
			s.add(kind, id, symptom.Observation{})
		}
	}

	s.snapshot.Entities = append(s.snapshot.Entities, evidence.Entity{ID: "db", Kind: evidence.Database})
	s.snapshot.Edges = []evidence.Edge{{Caller: "web", Callee: "api"}, {Caller: "api", Callee: "db"}, {Caller: "api", Callee: "pay"}}
	return s
}

// add adds an observation for each of the space-separated subjects.
func (s *scenario) add(kind symptom.Kind, subjects string, o symptom.Observation) *scenario {
	for subject := range strings.FieldsSeq(subjects) {
		o.Kind, o.Statement = kind, fmt.Sprintf("%s of %s.", kind, subject)
		if kind == symptom.CriticalPath || kind == symptom.ErrorOrigin || kind == symptom.OwnErrors {
			o.TraceIDs = []string{"trace"}
		}

		o.Entity, o.Peer, _ = strings.Cut(subject, ">")
		s.observations = append(s.observations, o)
	}
	return s
}

// with adds a clear symptom that rose from 0.01 to 0.5.
func (s *scenario) with(kind symptom.Kind, subjects string, instances ...string) *scenario {
	return s.add(kind, subjects, symptom.Observation{Strength: 1, Score: 100, Before: 0.01, During: 0.5, Instances: instances})
}

func (s *scenario) slowAPI() *scenario {
	return s.with(symptom.Latency, "web api").with(symptom.CallLatency, "web>api")
}

func (s *scenario) failingAPI() *scenario {
	return s.with(symptom.Errors, "web api").with(symptom.CallErrors, "web>api")
}

func (s *scenario) slowPay(instances ...string) *scenario {
	return s.slowAPI().with(symptom.CallLatency, "api>pay").with(symptom.CriticalPath, "pay").
		with(symptom.Latency, "pay", instances...).with(symptom.SelfTime, "pay", instances...)
}

func (s *scenario) failingPay(message string) *scenario {
	return s.failingAPI().with(symptom.CallErrors, "api>pay").with(symptom.Errors, "pay").with(symptom.OwnErrors, "pay").
		add(symptom.ErrorOrigin, "pay", symptom.Observation{Strength: 1, Score: 1, ErrorText: message})
}

func (s *scenario) slowDatabase() *scenario {
	return s.slowAPI().with(symptom.CallLatency, "api>db").with(symptom.CriticalPath, "db")
}

// change adds a change some time before the fault, and moves that many instances to version 2.
func (s *scenario) change(kind evidence.ChangeKind, id string, before time.Duration, upgraded int) *scenario {
	s.snapshot.Changes = append(s.snapshot.Changes, evidence.Change{Time: faultStart.Add(-before), Kind: kind, Entity: id, Version: "2"})
	for _, e := range s.snapshot.Entities {
		for i := 0; e.ID == id && i < upgraded; i++ {
			e.Instances[i].Version = "2"
		}
	}
	return s
}

func (s *scenario) rank(focus ...string) result.Diagnosis {
	return Rank(&s.snapshot, testWindow, s.observations, focus, s.model)
}

func label(d result.Diagnosis) string { return d.Causes[0].Entity + "/" + string(d.Causes[0].Kind) }

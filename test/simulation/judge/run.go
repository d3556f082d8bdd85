// Package judge passes the telemetry of a scenario to a triflow binary, and compares its messages with the truth and
// with the expectations. It uses only the documented output of "triflow diagnose -o json".
package judge

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// Result is what Triflow made of a scenario. Its times count from the start of the run.
type Result struct {
	Scenario  *scenario.Scenario
	Harms     []model.Harm
	Incidents []Incident
	// Messages has those of all incidents, oldest first.
	Messages []Message
	// IsHindsight is true if the binary does not report messages. Each incident then counts as one message at its
	// start, with its final cause.
	IsHindsight bool
}

// Answer is the first cause of an incident at some time. Its words are in lower case.
type Answer struct {
	// Component is the name in the scenario of the entity, its ID if there is no such component, or
	// scenario.NoComponent.
	Component                    string
	FaultType, Verdict, Severity string
	Title                        string
}

// Incident is an incident at the end of the run.
type Incident struct {
	Answer
	IsOpen bool
	// JSON is the whole incident.
	JSON string
}

// Message is a notification.
type Message struct {
	Answer
	IncidentID string
	At         time.Duration
	// Kind is "opened", "escalated", "cause_changed" or "resolved".
	Kind string
	// IsPage is true if the incident has just opened as a warning or critical, or has just become one.
	IsPage bool
	// IsAboutTelemetry is true if the incident reports missing telemetry.
	IsAboutTelemetry bool
}

// Run simulates a scenario, and analyzes its telemetry with further arguments of "triflow diagnose". It is safe for concurrent use.
func Run(ctx context.Context, runner replay.Runner, s *scenario.Scenario, args ...string) (*Result, error) {
	telemetry, harms, err := model.Run(s)
	if err != nil {
		return nil, err
	}

	r := &Result{Scenario: s, Harms: harms}
	if len(telemetry) == 0 {
		return r, nil
	}

	output, err := runner.DiagnoseData(ctx, telemetry, args...)
	if err != nil {
		return nil, err
	}

	if err := r.decode(output); err != nil {
		return nil, fmt.Errorf("decode the output of %s: %w", runner.Binary, err)
	}
	return r, nil
}

// RunEach runs scenarios concurrently until one run fails. It passes each result to visit with the index of its
// scenario. Those calls may be concurrent too.
func RunEach(ctx context.Context, runner replay.Runner, scenarios []*scenario.Scenario, visit func(int, *Result)) error {
	return replay.Each(ctx, len(scenarios), func(ctx context.Context, i int) error {
		r, err := Run(ctx, runner, scenarios[i])
		if err != nil {
			return fmt.Errorf("scenario %d with the seed %d: %w", i+1, scenarios[i].Seed, err)
		}

		visit(i, r)
		return nil
	})
}

// RunAll is like RunEach, but returns the results in the order of the scenarios.
func RunAll(ctx context.Context, runner replay.Runner, scenarios []*scenario.Scenario) ([]*Result, error) {
	results := make([]*Result, len(scenarios))

	err := RunEach(ctx, runner, scenarios, func(i int, r *Result) { results[i] = r })
	return results, err
}

// jsonIncident has the fields of an incident that are judged.
type jsonIncident struct {
	jsonAnswer
	ID            string
	StartTime     time.Time
	EndTime       *time.Time
	TelemetryLost bool
	Causes        []struct{ Service, ServiceID, FaultType string }
	// Messages is nil for a binary that has no such field.
	Messages []struct {
		jsonAnswer
		Time time.Time
		Kind string
	}
}

type jsonAnswer struct{ Title, Severity, Verdict, ServiceID, FaultType string }

func (r *Result) decode(output []byte) error {
	var list struct{ Incidents []json.RawMessage }
	if err := json.Unmarshal(output, &list); err != nil {
		return err
	}

	for _, text := range list.Incidents {
		var i jsonIncident
		if err := json.Unmarshal(text, &i); err != nil {
			return err
		}

		if len(i.Causes) > 0 {
			i.ServiceID = cmp.Or(i.Causes[0].ServiceID, i.Causes[0].Service)
			i.FaultType = i.Causes[0].FaultType
		}

		r.Incidents = append(r.Incidents, Incident{Answer: r.answer(i.jsonAnswer), IsOpen: i.EndTime == nil, JSON: string(text)})
		r.addMessages(&i)
	}

	slices.SortStableFunc(r.Messages, func(a, b Message) int { return cmp.Compare(a.At, b.At) })
	return nil
}

func (r *Result) addMessages(i *jsonIncident) {
	start := r.Scenario.Start()

	if i.Messages == nil {
		r.IsHindsight = true

		a := r.answer(i.jsonAnswer)
		r.Messages = append(r.Messages, Message{Answer: a, At: i.StartTime.Sub(start), Kind: "opened", IsPage: a.pages(), IsAboutTelemetry: i.TelemetryLost})
	}

	hasPaged := false

	for _, in := range i.Messages {
		m := Message{Answer: r.answer(in.jsonAnswer), At: in.Time.Sub(start), Kind: word(in.Kind, "INCIDENT_MESSAGE_KIND_"), IsAboutTelemetry: i.TelemetryLost}

		m.IncidentID = i.ID
		m.IsPage = m.Kind != "resolved" && m.pages() && !hasPaged
		hasPaged = m.Kind != "resolved" && (hasPaged || m.IsPage)

		r.Messages = append(r.Messages, m)
	}
}

func word(enum, prefix string) string { return strings.ToLower(strings.TrimPrefix(enum, prefix)) }

func (r *Result) answer(in jsonAnswer) Answer {
	return Answer{
		Component: componentOf(r.Scenario, in.ServiceID), FaultType: in.FaultType, Title: in.Title,
		Verdict: word(in.Verdict, "VERDICT_"), Severity: word(in.Severity, "SEVERITY_"),
	}
}

func (a Answer) pages() bool { return a.Severity == "warning" || a.Severity == "critical" }

// componentOf returns the component that the ID of an entity stands for. The forms are a name, an address, and
// system@instance, each of which labels may follow after a comma.
func componentOf(s *scenario.Scenario, id string) string {
	if id == "" {
		return scenario.NoComponent
	}

	name, _, _ := strings.Cut(id, ",")

	system, instance, hasSystem := strings.Cut(name, "@")
	if !hasSystem {
		instance = name
	}

	if host, _, err := net.SplitHostPort(instance); err == nil {
		instance = host
	}

	// Without an address, only its system, its client or its topic identifies a store or a queue.
	var ofSystem, ofClient []string

	for _, c := range s.Components() {
		isSystem := scenario.KindOf(c) != scenario.Service && strings.TrimSuffix(system, "2") == scenario.SystemOf(c)
		if hasAddress(s, c, instance) && (isSystem || !hasSystem) {
			return c
		}

		if isSystem {
			ofSystem = append(ofSystem, c)
		}
		if isSystem && isUsedBy(s, c, instance) {
			ofClient = append(ofClient, c)
		}
	}

	switch {
	case len(ofClient) == 1:
		return ofClient[0]
	case len(ofSystem) == 1:
		return ofSystem[0]
	}
	return id
}

// hasAddress reports whether an address is that of a component, of one of its instances, or of its sidecar.
func hasAddress(s *scenario.Scenario, component, address string) bool {
	for index := range s.Replicas(component) {
		if address == scenario.IPOf(component, index) {
			return true
		}
	}
	return address == component || address == component+".shop"
}

// isUsedBy reports whether a name is that of a caller of a component, or a topic of it.
func isUsedBy(s *scenario.Scenario, component, name string) bool {
	isQueue := scenario.KindOf(component) == scenario.Queue

	return slices.ContainsFunc(s.Edges(), func(e scenario.Edge) bool {
		return e.Callee == component && (isQueue && e.Route.Topic() == name || !isQueue && e.Caller == name)
	})
}

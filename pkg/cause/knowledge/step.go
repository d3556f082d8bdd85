package knowledge

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// View is the data that a step needs.
type View string

// The views. All cover the time of the incident.
const (
	// ServiceView has the requests, instances and dependencies of the cause.
	ServiceView View = "service"
	// TracesView has the harmed requests, and ComparisonView their differences from the others.
	TracesView     View = "traces"
	ComparisonView View = "comparison"
	FlameGraphView View = "flame_graph"
	// LogsView has the logs and events of the cause.
	LogsView View = "logs"
	// SignalsView has the metrics and changes of the affected services.
	SignalsView View = "signals"
	MapView     View = "map"
)

var views = []View{ServiceView, TracesView, ComparisonView, FlameGraphView, LogsView, SignalsView, MapView}

// Step is a suggested check or mitigation.
type Step struct {
	View View
	Text string
	// Command is a line for a shell that carries out the step. A knowledge base cannot set it.
	Command string `json:",omitempty"`
}

// UnmarshalYAML accepts "VIEW: TEXT", or a text alone for ServiceView.
func (s *Step) UnmarshalYAML(node *yaml.Node) error {
	s.View = ServiceView
	if node.Kind != yaml.MappingNode {
		return node.Decode(&s.Text)
	}

	if len(node.Content) != 2 || !slices.Contains(views, View(node.Content[0].Value)) {
		return fmt.Errorf("must be a text, or map one of %v to a text", views)
	}

	s.View = View(node.Content[0].Value)
	return node.Content[1].Decode(&s.Text)
}

// Package session injects a schedule of faults into the testbed and records the telemetry together
// with the true causes.
package session

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/test/harness/testbed"
)

// Seconds is a duration in a session file.
type Seconds float64

func (s Seconds) duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// Session is the content of a session file.
type Session struct {
	Duration Seconds
	// Rate is the initial number of requests per second. It rises linearly to Rate+Growth.
	Rate, Growth float64
	// Env holds environment variables for all replicas, as KEY=value.
	Env []string
	// Settings holds the healthy settings by service.
	Settings map[string]testbed.Settings
	Steps    []Step
}

// Step is a fault or a harmless change. Steps that overlap must not modify the same service.
type Step struct {
	Name string
	// At is the time since the start of the traffic. The step is reverted after For, unless For is 0.
	At, For Seconds
	// Action is applied to Service. README.md of the testbed lists the actions and their parameters.
	Action, Service string
	// Kind is the true fault type, or empty for a harmless change.
	Kind string
	// Also lists other acceptable diagnoses as "service/kind".
	Also []string

	// One restricts the action to one replica.
	One bool
	// Settings overrides the healthy settings with its nonzero fields.
	Settings               testbed.Settings
	Env                    []string
	Version, Table, Callee string
	Delay                  Seconds
	Factor                 float64
}

// Truth is the content of truth.json. Events are ordered by start time.
type Truth struct {
	Start  time.Time `json:"start"`
	End    time.Time `json:"end"`
	Faults []Event   `json:"faults"`
	// Changes holds the harmless steps.
	Changes []Event `json:"changes"`
}

// Event is a completed step. Services have the names that Triflow gives them.
type Event struct {
	Name     string `json:"name"`
	Service  string `json:"service"`
	Kind     string `json:"kind"`
	Instance string `json:"instance"`
	Version  string `json:"version"`
	// Start is when the injection began, and End when it had been reverted.
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
	Also  []string  `json:"also"`
}

// Parse decodes and validates a session file in YAML format.
func Parse(data []byte) (*Session, error) {
	s := new(Session)
	if err := yaml.UnmarshalStrict(data, s); err != nil {
		return nil, err
	}
	if s.Duration <= 0 || s.Rate <= 0 || s.Rate+s.Growth <= 0 {
		return nil, errors.New("duration, rate and rate+growth must be positive")
	}

	for _, step := range s.Steps {
		if err := step.validate(s.Duration); err != nil {
			return nil, fmt.Errorf("step %s: %w", step.Name, err)
		}
	}
	return s, nil
}

func (s *Step) validate(limit Seconds) error {
	action, ok := actions()[s.Action]
	switch {
	case !ok:
		return fmt.Errorf("unknown action %q", s.Action)
	case !slices.Contains(action.targets, s.Service):
		return fmt.Errorf("service must be one of %v, got %q", action.targets, s.Service)
	case s.At+s.For > limit:
		return fmt.Errorf("at+for must be at most %v, got %v", limit, s.At+s.For)
	case s.Kind != "" && s.For <= 0:
		return errors.New("for must be positive if kind is set")
	case s.One && !slices.Contains([]string{"set", "kill", "pause", "deploy"}, s.Action):
		return fmt.Errorf("one is not supported by action %s", s.Action)
	case s.Action == "traffic" && s.Factor <= 0:
		return errors.New("factor must be positive")
	case s.Action == "retry-storm" && !slices.Contains(action.targets, s.Callee):
		return fmt.Errorf("callee must be one of %v, got %q", action.targets, s.Callee)
	}
	return nil
}

package control

import "fmt"

// State is the lifecycle state of a trace. The zero value is the initial state.
type State uint8

// States in lifecycle order.
const (
	// StateCreate means that spans are arriving and no decision exists.
	StateCreate State = iota
	// StateSample means that a final decision exists.
	StateSample
	// StatePropagate means that the decision has been applied to the local spans.
	StatePropagate
	// StateExport means that the outcome is on disk.
	StateExport
	// StateTerminate means that the spans can be released.
	StateTerminate
)

// Event triggers a state transition.
type Event uint8

// Each event after the first leads to the state of the same name.
const (
	// EventCreateSpan is the only repeatable event.
	EventCreateSpan Event = iota
	EventSample
	EventPropagate
	EventExport
	EventTerminate
)

// TransitionError reports an event that is invalid in a state.
type TransitionError struct {
	State State
	Event Event
}

// Error implements error.
func (e *TransitionError) Error() string {
	return fmt.Sprintf("event %v is invalid in control state %v", e.Event, e.State)
}

// Next returns the state after e. For an invalid transition it returns s and a *TransitionError.
func (s State) Next(e Event) (State, error) {
	switch {
	case s == StateCreate && e == EventCreateSpan:
		return StateCreate, nil
	case s < StateTerminate && e == Event(s)+1:
		return s + 1, nil
	}
	return s, &TransitionError{s, e}
}

// String returns the state's name.
func (s State) String() string {
	if s > StateTerminate {
		return fmt.Sprintf("state %d", uint8(s))
	}
	return [...]string{"create", "sample", "propagate", "export", "terminate"}[s]
}

// String returns the event's name.
func (e Event) String() string {
	if e > EventTerminate {
		return fmt.Sprintf("event %d", uint8(e))
	}
	return [...]string{"create_span", "sample", "propagate", "export", "terminate"}[e]
}

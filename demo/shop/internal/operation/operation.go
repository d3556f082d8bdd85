// Package operation implements the operations of the demo shop's control API: restart, scale and
// roll back. Operations change the desired state of a service and are independent of faults.
package operation

import (
	"errors"
	"fmt"
	"maps"
	"sync"
)

const maxReplicas = 8

var (
	// ErrRefused reports an operation that is impossible or has no effect in the current state.
	ErrRefused = errors.New("refused")

	errInvalid  = errors.New("invalid request")
	errNotFound = errors.New("not found")
)

// State is the desired state of a service.
type State struct {
	Version string `json:"version"`
	// PreviousVersion is the target of a rollback, if there is one.
	PreviousVersion string `json:"previous_version,omitempty"`
	Replicas        int    `json:"replicas"`
	Restarts        int    `json:"restarts"`
	// Generation increases with every change.
	Generation int `json:"generation"`
}

// Replaces reports whether a change from old to s replaces all replicas.
func (s State) Replaces(old State) bool {
	return s.Version != old.Version || s.Restarts != old.Restarts
}

// Operation returns the next state of a service.
type Operation func(State) (State, error)

// Restart replaces all replicas.
func Restart(s State) (State, error) {
	s.Restarts++
	return s, nil
}

// Rollback returns to the previous version.
func Rollback(s State) (State, error) {
	if s.PreviousVersion == "" {
		return s, fmt.Errorf("%w: no version was deployed before %s", ErrRefused, s.Version)
	}

	s.Version, s.PreviousVersion = s.PreviousVersion, ""
	return s, nil
}

// Scale returns an operation that sets the number of replicas.
func Scale(replicas int) Operation {
	return func(s State) (State, error) {
		s.Replicas = replicas
		return s, nil
	}
}

// Controller holds the state of all services. It is safe for concurrent use.
type Controller struct {
	apply func(service string, from, to State) error

	mu     sync.Mutex // guards states and serializes calls to apply
	states map[string]State
}

// NewController returns a controller that takes ownership of states and calls apply for every change.
func NewController(states map[string]State, apply func(service string, from, to State) error) *Controller {
	return &Controller{apply: apply, states: states}
}

// States returns the state of each service.
func (c *Controller) States() map[string]State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.states)
}

// Do applies op to a service and returns the resulting state.
func (c *Controller) Do(service string, op Operation) (State, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	from, ok := c.states[service]
	if !ok {
		return from, fmt.Errorf("service %q %w", service, errNotFound)
	}

	to, err := op(from)
	if err != nil || to == from {
		return from, err
	}

	to.Generation = from.Generation + 1
	if err := c.apply(service, from, to); err != nil {
		return from, err
	}

	c.states[service] = to
	return to, nil
}

package operation

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// maxHistory limits the recorded changes. A repeat of an older change fails its precondition.
const maxHistory = 1000

var errChanged = errors.New("the service has changed")

// change is an operation that was applied under an idempotency key.
type change struct {
	key, service string
	from, to     State
	undone       bool
}

// history makes operations idempotent and reversible. It is safe for concurrent use.
type history struct {
	services *Controller
	epoch    string // distinguishes the state versions of different processes

	mu      sync.Mutex // guards changes and serializes apply and undo
	changes []*change
}

func newHistory(c *Controller) *history { return &history{services: c, epoch: rand.Text()[:8]} }

func (h *history) stateVersion(s State) string { return fmt.Sprintf("%s-%d", h.epoch, s.Generation) }

// dryRun returns the change that op would make.
func (h *history) dryRun(service string, op Operation) (c change, err error) {
	c.service = service
	c.from, err = h.services.Do(service, func(s State) (_ State, err error) {
		c.to, err = op(s)
		return s, err
	})
	if err == nil && c.to == c.from {
		err = fmt.Errorf("%w: %s is already in the requested state", ErrRefused, service)
	}
	return c, err
}

// apply applies op once per key. If stateVersion is set, it must be the current one.
func (h *history) apply(key, service, stateVersion string, op Operation) (_ change, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.find(key); c != nil {
		return *c, nil
	}

	c := &change{key: key, service: service}
	c.to, err = h.services.Do(service, func(s State) (State, error) {
		if stateVersion != "" && stateVersion != h.stateVersion(s) {
			return s, errChanged
		}

		c.from = s
		return op(s)
	})
	if err == nil {
		h.changes = append(h.changes[max(0, len(h.changes)+1-maxHistory):], c)
	}
	return *c, err
}

// undo restores the version and replicas from before the change with the given key, if there is
// one. It returns errChanged if the service has changed since.
func (h *history) undo(key string) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	c := h.find(key)
	if c == nil || c.undone {
		return nil
	}

	_, err := h.services.Do(c.service, func(s State) (State, error) {
		if s != c.to {
			return s, errChanged
		}

		s.Version, s.PreviousVersion, s.Replicas = c.from.Version, c.from.PreviousVersion, c.from.Replicas
		return s, nil
	})
	c.undone = err == nil
	return err
}

func (h *history) find(key string) *change {
	if i := slices.IndexFunc(h.changes, func(c *change) bool { return c.key == key }); i >= 0 {
		return h.changes[i]
	}
	return nil
}

package receipt

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrChanged is returned by Sign for a batch already signed with another digest.
var ErrChanged = errors.New("batch was resent with different contents")

// Store retains recent receipts in memory and finds contradictions among them.
type Store struct {
	signer    *Signer
	ring      Keyring
	batches   int
	instances int // cluster size, including this instance

	mu      sync.Mutex         // guards the fields below
	windows map[string]*window // by instance
	last    int64              // latest signing time
	stale   uint64
}

// NewStore returns a Store that trusts the keys in ring and retains the given number of batches, at
// least 1, per instance. signer is only required by Sign and Conflicting.
func NewStore(signer *Signer, ring Keyring, batches int) *Store {
	s := &Store{signer: signer, ring: ring, batches: batches, windows: map[string]*window{}}
	s.instances = len(ring.keys)
	if signer != nil && ring.keys[signer.instance] == nil {
		s.instances++
	}
	return s
}

// Sign returns the local receipt for a batch and any new contradiction. Signing again returns the
// same receipt, or ErrChanged if the digest differs. It takes about 50 µs.
func (s *Store) Sign(now time.Time, b Batch, d Digest) (Receipt, *Contradiction, error) {
	first, at, known := s.begin(now, b)
	if known {
		return checkUnchanged(first, d)
	}

	r := s.signer.sign(b, d, at)
	s.mu.Lock()
	defer s.mu.Unlock()
	if first, known := s.localReceipt(b); known { // signed concurrently
		return checkUnchanged(first, d)
	}
	return r, s.record(r), nil
}

func checkUnchanged(r Receipt, d Digest) (Receipt, *Contradiction, error) {
	if r.Digest != d {
		return Receipt{}, nil, fmt.Errorf("batch %d of %q: %w", r.Sequence, r.Stream, ErrChanged)
	}
	return r, nil, nil
}

// begin returns the existing receipt for b, or the signing time for a new one.
func (s *Store) begin(now time.Time, b Batch) (r Receipt, at int64, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r, known = s.localReceipt(b); known {
		return r, 0, true
	}

	s.last = max(now.UnixNano(), s.last+1) // monotonic despite clock steps
	return Receipt{}, s.last, false
}

func (s *Store) localReceipt(b Batch) (Receipt, bool) {
	if win := s.windows[s.signer.instance]; win != nil && win.known[b] != nil {
		return win.known[b].receipts[0], true
	}
	return Receipt{}, false
}

// Add verifies and stores receipts. It returns a contradiction for each receipt that adds to a
// conflict, so a third receipt may resolve an earlier tie. If any receipt is invalid it stores none
// and returns a *VerifyError. Verifying a new receipt takes about 0.1 ms.
func (s *Store) Add(receipts ...Receipt) ([]*Contradiction, error) {
	for i, r := range receipts {
		if s.contains(r) {
			continue
		}
		if err := s.ring.Verify(r); err != nil {
			return nil, &VerifyError{Index: i, Receipt: r, err: err}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*Contradiction
	for _, r := range receipts {
		if c := s.record(r); c != nil {
			found = append(found, c)
		}
	}
	return found, nil
}

// contains reports whether an identical receipt is retained.
func (s *Store) contains(r Receipt) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, known := range s.receipts(r.Instance, r.Batch) {
		if known == r {
			return true
		}
	}
	return false
}

func (s *Store) receipts(instance string, b Batch) []Receipt {
	if win := s.windows[instance]; win != nil && win.known[b] != nil {
		return win.known[b].receipts
	}
	return nil
}

// record stores a verified receipt and, if it is new, evaluates its batch. mu must be held.
func (s *Store) record(r Receipt) *Contradiction {
	win := s.windows[r.Instance]
	if win == nil {
		win = &window{size: s.batches, known: map[Batch]*entry{}}
		s.windows[r.Instance] = win
	}
	if s.signer != nil && r.Instance == s.signer.instance {
		s.last = max(s.last, r.Time) // r may predate a restart
	}

	switch win.add(r) {
	case duplicate:
		return nil
	case stale:
		s.stale++
		return nil
	case added:
	}
	var all []Receipt
	for name := range s.windows {
		all = append(all, s.receipts(name, r.Batch)...)
	}
	return evaluate(r, all, s.instances)
}

// Conflicting returns the local receipts that contradict r.
func (s *Store) Conflicting(r Receipt) []Receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	var conflicting []Receipt
	for _, own := range s.receipts(s.signer.instance, r.Batch) {
		if own.Digest != r.Digest {
			conflicting = append(conflicting, own)
		}
	}
	return conflicting
}

// Counts returns the number of retained batches over all instances, and the number of receipts
// ignored as too old.
func (s *Store) Counts() (batches int, stale uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, win := range s.windows {
		batches += len(win.known)
	}
	return batches, s.stale
}

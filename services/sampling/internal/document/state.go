package document

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Names of the documents whose changes start a new epoch.
const (
	Policies   = "policies"
	Shadow     = "shadow"
	Thresholds = "thresholds"
)

// Errors returned by State, wrapped with the name of the document or lease.
var (
	ErrNotFound = errors.New("not found")
	ErrStale    = errors.New("etag mismatch")
	ErrHeld     = errors.New("already held")
	ErrFull     = errors.New("capacity exceeded")
	ErrRequired = errors.New("cannot be deleted")
)

// State holds the replicated documents and leases. Apply must not run concurrently with any other
// method. Returned documents are shared and must not be modified.
type State struct {
	revision  uint64 // incremented by every document change
	epoch     uint64
	token     uint64 // most recently issued fencing token
	nanos     int64  // Unix time of the last command
	term      uint64 // Raft term of the last command
	bytes     int    // total size of all versions
	documents map[string][]version
	leases    map[string]lease
}

// New returns an empty State.
func New() *State {
	return &State{documents: map[string][]version{}, leases: map[string]lease{}}
}

// Epoch returns the current policy epoch, or 0 before the first policy set.
func (s *State) Epoch() uint64 { return s.epoch }

// Apply executes a command committed in the given term and returns its response. It does not retain
// command.
func (s *State) Apply(term uint64, command []byte) (proto.Message, error) {
	nanos, request, err := decode(command)
	if err != nil {
		return nil, err
	}
	if violations := Validate(request); len(violations) > 0 {
		return nil, fmt.Errorf("%s: %s", violations[0].Path, violations[0].Text)
	}
	s.advance(term, nanos)

	switch r := request.(type) {
	case *samplingv1.UpdateDocumentRequest:
		d, err := s.update(r)
		return &samplingv1.UpdateDocumentResponse{Document: d}, err
	case *samplingv1.DeleteDocumentRequest:
		return &samplingv1.DeleteDocumentResponse{}, s.remove(r)
	case *samplingv1.RollbackDocumentRequest:
		d, err := s.rollback(r)
		return &samplingv1.RollbackDocumentResponse{Document: d}, err
	case *samplingv1.AcquireLeaseRequest:
		l, err := s.acquire(r)
		return &samplingv1.AcquireLeaseResponse{Lease: l}, err
	case *samplingv1.ReleaseLeaseRequest:
		s.release(r)
		return &samplingv1.ReleaseLeaseResponse{}, nil
	case *samplingv1.ListLeasesRequest:
		return &samplingv1.ListLeasesResponse{Leases: s.listLeases(r.GetPrefix())}, nil
	}
	return nil, fmt.Errorf("unsupported request type %T", request)
}

// advance updates the clock and expires leases. No time elapses across a leader change, because the
// clocks are not comparable and extending a lease is safer than ending it early.
func (s *State) advance(term uint64, nanos int64) {
	shift := min(0, nanos-s.nanos)
	if term != s.term {
		shift = nanos - s.nanos
	}

	s.nanos, s.term = nanos, term
	for name, l := range s.leases {
		if l.expiry += shift; l.expiry <= nanos {
			delete(s.leases, name)
			continue
		}

		s.leases[name] = l
	}
}

func unixTime(nanos int64) time.Time { return time.Unix(0, nanos).UTC() }

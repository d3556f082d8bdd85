package document

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const maxLeases = 1000

type lease struct {
	holder string
	token  uint64
	expiry int64 // expiry in Unix nanoseconds
}

func (s *State) acquire(r *samplingv1.AcquireLeaseRequest) (*samplingv1.Lease, error) {
	l, known := s.leases[r.GetName()]
	switch {
	case known && l.holder != r.GetHolder():
		return nil, fmt.Errorf("lease %s: %w by %s until %s", r.GetName(), ErrHeld, l.holder, unixTime(l.expiry))
	case !known && len(s.leases) >= maxLeases:
		return nil, fmt.Errorf("lease %s: %w: limit is %d leases", r.GetName(), ErrFull, maxLeases)
	case !known:
		s.token++
		l = lease{holder: r.GetHolder(), token: s.token}
	}

	l.expiry = s.nanos + r.GetTtl().AsDuration().Nanoseconds()
	s.leases[r.GetName()] = l
	return l.toProto(r.GetName()), nil
}

func (s *State) release(r *samplingv1.ReleaseLeaseRequest) {
	if s.leases[r.GetName()].holder == r.GetHolder() {
		delete(s.leases, r.GetName())
	}
}

func (s *State) listLeases(prefix string) []*samplingv1.Lease {
	var held []*samplingv1.Lease
	for _, name := range slices.Sorted(maps.Keys(s.leases)) {
		if strings.HasPrefix(name, prefix) {
			held = append(held, s.leases[name].toProto(name))
		}
	}
	return held
}

func (l lease) toProto(name string) *samplingv1.Lease {
	return &samplingv1.Lease{Name: name, Holder: l.holder, Token: l.token, ExpireTime: timestamppb.New(unixTime(l.expiry))}
}

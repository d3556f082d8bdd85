package increments

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

type memoryOutbox []Entry

func (o *memoryOutbox) Next(after uint64) (Entry, bool, error) {
	for _, e := range *o {
		if e.Sequence > after {
			return e, true, nil
		}
	}
	return Entry{}, false, nil
}

func (o *memoryOutbox) Remove(e Entry) error {
	if (*o)[0].Sequence != e.Sequence {
		return errors.New("not the first entry")
	}

	*o = (*o)[1:]
	return nil
}

// outboxOf returns one entry for each letter of tenants.
func outboxOf(tenants string) *memoryOutbox {
	var o memoryOutbox
	for i, name := range tenants {
		o = append(o, Entry{Sequence: uint64(i + 1), Tenant: string(name)})
	}
	return &o
}

// slowStore applies requests like the metric store, after a delay. It rejects one sequence number once.
type slowStore struct {
	mu                  sync.Mutex
	applied             map[string][]uint64
	reject              uint64
	waiting, maxWaiting int
}

func (s *slowStore) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest, _ ...grpc.CallOption) (*anomalyv1.AddIncrementsResponse, error) {
	s.mu.Lock()
	s.waiting++
	s.maxWaiting = max(s.maxWaiting, s.waiting)
	s.mu.Unlock()
	<-time.After(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting--
	if in.GetSequence() == s.reject {
		s.reject = 0
		return nil, errors.New("unavailable")
	}

	name := tenant.FromContext(ctx)
	if known := s.applied[name]; len(known) == 0 || in.GetSequence() > known[len(known)-1] {
		s.applied[name] = append(known, in.GetSequence())
	}
	return &anomalyv1.AddIncrementsResponse{}, nil
}

func TestTenantsDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, outbox := &slowStore{applied: map[string][]uint64{}}, outboxOf("abcabca")
		sender := Sender{Source: "test", Outbox: outbox, Client: store}
		require.NoError(t, sender.Send(t.Context(), 6))
		require.Equal(t, map[string][]uint64{"a": {1, 4}, "b": {2, 5}, "c": {3, 6}}, store.applied)
		require.Equal(t, 3, store.maxWaiting)
		require.Equal(t, memoryOutbox{{Sequence: 7, Tenant: "a"}}, *outbox)
	})
}

func TestEachEntryIsAppliedOnceAfterFailure(t *testing.T) {
	for failing := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			store, outbox := &slowStore{applied: map[string][]uint64{}, reject: failing + 1}, outboxOf("abaabb")
			sender := Sender{Source: "test", Outbox: outbox, Client: store}
			require.ErrorContains(t, sender.Send(t.Context(), math.MaxUint64), "unavailable")
			require.Equal(t, failing+1, (*outbox)[0].Sequence)
			require.NoError(t, sender.Send(t.Context(), math.MaxUint64))
			require.Equal(t, map[string][]uint64{"a": {1, 3, 4}, "b": {2, 5, 6}}, store.applied)
			require.Empty(t, *outbox)
		})
	}
}

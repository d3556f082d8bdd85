package sampling

import (
	"sync"

	"github.com/triflow/triflow/pkg/id"
)

// ReplicaFor returns the replica that owns a trace. It uses the low bits of the ID, because some
// generators put a timestamp or zeros in the high bits.
func (s *Service) replicaOf(trace id.Trace) *replica {
	return s.replicas[int(trace[len(trace)-1])&(len(s.replicas)-1)]
}

// Partition calls fn concurrently for each group that owns some of the traces, passing their
// indexes. It waits for all calls and returns the error of the lowest-numbered group that failed.
func (s *Service) split(traces []id.Trace, do func(r *replica, places []int) error) error {
	places := make([][]int, len(s.replicas))
	for i, t := range traces {
		n := s.replicaOf(t).number
		places[n] = append(places[n], i)
	}
	for n, of := range places {
		if len(of) == len(traces) {
			return do(s.replicas[n], of)
		}
	}
	return s.each(func(r *replica) error {
		if of := places[r.number]; len(of) > 0 {
			return do(r, of)
		}
		return nil
	})
}

// forEach calls fn concurrently for every replica and returns the first error in group order.
func (s *Service) each(do func(r *replica) error) error {
	errs := make([]error, len(s.replicas))
	var group sync.WaitGroup
	for n, r := range s.replicas {
		group.Go(func() { errs[n] = do(r) })
	}
	group.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// pick returns the elements of list at the given ascending indexes.
func pick[T any](list []T, places []int) []T {
	if len(places) == len(list) {
		return list
	}
	picked := make([]T, len(places))
	for i, at := range places {
		picked[i] = list[at]
	}
	return picked
}

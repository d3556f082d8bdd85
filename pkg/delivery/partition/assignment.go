package partition

import (
	"slices"
	"sync"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// The number of partitions starts at minCount and grows by countFactor when there are more instances
// than partitions. Each new partition is therefore a subset of exactly one old partition.
const (
	minCount    = 12
	countFactor = 4
	maxCount    = minCount * countFactor * countFactor
)

// countFor returns the number of partitions for a number of instances.
func countFor(instances int) int {
	count := minCount
	for count < min(instances, maxCount) {
		count *= countFactor
	}
	return count
}

// rebalance returns an assignment for the given epoch in which the loads of the eligible addresses
// differ by at most one, moving as few partitions as possible. It returns current, which may be nil,
// if nothing has to change or no address is eligible.
func rebalance(current *handoffv1.Assignment, eligible []string, epoch uint64) *handoffv1.Assignment {
	if len(eligible) == 0 {
		return current
	}

	before := current.GetOwners()
	count := max(len(before), countFor(len(eligible)))
	owned := make([][]int, len(eligible)) // partitions by index into eligible
	var unowned []int
	for partition := range count {
		at := -1
		if len(before) > 0 {
			at = slices.Index(eligible, before[partition%len(before)].GetAddress())
		}
		if at < 0 {
			unowned = append(unowned, partition)
		} else {
			owned[at] = append(owned[at], partition)
		}
	}

	for _, partition := range unowned {
		least, _ := leastAndMostLoaded(owned)
		owned[least] = append(owned[least], partition)
	}

	for least, most := leastAndMostLoaded(owned); len(owned[most])-len(owned[least]) > 1; least, most = leastAndMostLoaded(owned) {
		last := len(owned[most]) - 1
		owned[least], owned[most] = append(owned[least], owned[most][last]), owned[most][:last]
	}

	next, changed := &handoffv1.Assignment{Epoch: epoch, Owners: make([]*handoffv1.Owner, count)}, false
	for i, address := range eligible {
		for _, partition := range owned[i] {
			if count == len(before) && before[partition].GetAddress() == address {
				next.Owners[partition] = before[partition]
			} else {
				next.Owners[partition], changed = &handoffv1.Owner{Address: address, SinceEpoch: epoch}, true
			}
		}
	}
	if !changed {
		return current
	}
	return next
}

func leastAndMostLoaded(owned [][]int) (least, most int) {
	for i := range owned {
		if len(owned[i]) < len(owned[least]) {
			least = i
		}
		if len(owned[i]) > len(owned[most]) {
			most = i
		}
	}
	return least, most
}

// owns reports whether a assigns any partition to address.
func owns(a *handoffv1.Assignment, address string) bool {
	for _, owner := range a.GetOwners() {
		if owner.GetAddress() == address {
			return true
		}
	}
	return false
}

// movedAfter reports whether a changes the owner of a sender's partition, or replaces that
// partition, after the given epoch. a may be nil.
func movedAfter(a *handoffv1.Assignment, sender string, epoch uint64) bool {
	if a == nil {
		return false
	}

	_, partition, count := parseSender(sender)
	isReplaced := count != len(a.GetOwners())
	return isReplaced || a.GetOwners()[partition].GetSinceEpoch() > epoch
}

// latestAssignment holds the newest known assignment, which must not be modified. It is safe for
// concurrent use.
type latestAssignment struct {
	mu      sync.Mutex            // guards the fields below
	current *handoffv1.Assignment // nil if none is known
	changed chan struct{}
}

func newLatestAssignment() *latestAssignment { return &latestAssignment{changed: make(chan struct{})} }

// get returns the assignment and a channel that is closed when it is replaced.
func (l *latestAssignment) get() (*handoffv1.Assignment, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current, l.changed
}

// update replaces the assignment if a, which may be nil, is a valid successor.
func (l *latestAssignment) update(a *handoffv1.Assignment) {
	l.mu.Lock()
	defer l.mu.Unlock()

	count := len(a.GetOwners())
	if a.GetEpoch() > l.current.GetEpoch() && count == countFor(count) && count >= len(l.current.GetOwners()) {
		l.current = a
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

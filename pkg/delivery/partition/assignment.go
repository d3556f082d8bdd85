package partition

import "github.com/triflow/triflow/pkg/delivery/balance"

// Count is the number of partitions, which limits how many instances can share a WAL. It must never
// change, because consumers persist their positions per partition.
const Count = 12

// preferredOwners maps each partition to an index into names, with loads that differ by at most
// one. It uses rendezvous hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2018), so
// few partitions move on membership changes and all senders agree.
func preferredOwners(names []string) [Count]int {
	hash, minLoad, extra := balance.NewConsistentHash(names), Count/len(names), Count%len(names)
	load, candidates := make([]int, len(names)), make([]int, 0, len(names))
	var out [Count]int
	for partition := range out {
		candidates = candidates[:0]
		for i, n := range load {
			if n < minLoad || n == minLoad && extra > 0 {
				candidates = append(candidates, i)
			}
		}
		owner := hash.PickKey(candidates, uint64(partition))
		if load[owner] == minLoad {
			extra--
		}
		load[owner]++
		out[partition] = owner
	}
	return out
}

// currentOwners is like preferredOwners but moves partitions from unhealthy to healthy members. If
// no member is healthy it ignores health, because the probes may be wrong.
func currentOwners(names []string, healthy func(i int) bool) [Count]int {
	out := preferredOwners(names)
	var up []int
	for i := range names {
		if healthy(i) {
			up = append(up, i)
		}
	}
	if len(up) == 0 {
		return out
	}
	hash := balance.NewConsistentHash(names)
	for partition, owner := range out {
		if !healthy(owner) {
			out[partition] = hash.PickKey(up, uint64(partition))
		}
	}
	return out
}

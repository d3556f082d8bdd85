package detect

import (
	"maps"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// Restrict returns the checkpoint of a snapshot without the profiles of the services whose entries it lacks. It
// keeps those of request metrics.
func Restrict(snapshot *evidence.Snapshot) ([]byte, error) {
	hasEntries := map[string]bool{}
	for i := range snapshot.Entries {
		hasEntries[snapshot.Entries[i].Entity] = true
	}

	s := Resume(snapshot)
	maps.DeleteFunc(s.Profiles, func(op profile.Operation, _ *profile.Profile) bool { return op.Metric == "" && !hasEntries[op.Service] })

	return s.Encode()
}

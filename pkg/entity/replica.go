package entity

import (
	"cmp"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
)

// Replica returns the name of the replica that r belongs to, or "". Unlike Instance, it is the same for the
// forked workers of a server, and after a restart: SDKs generate a random service.instance.id for each process.
func (r *Resource) Replica() string {
	name := r.Instance

	switch {
	case r.Pod != "":
		name = r.Pod
	case r.Target != "" && !isLocalHost(r.Target):
		name = r.Target
	case name == r.Process, name == r.ContainerID, isUUID(name):
		name = cmp.Or(r.Hostname, r.Host, r.ContainerID, name)
	}

	return truncate.Valid(name, maxLabelBytes)
}

func isUUID(s string) bool {
	return len(s) == 36 && strings.Count(s, "-") == 4 && strings.Trim(s, "0123456789abcdefABCDEF-") == ""
}

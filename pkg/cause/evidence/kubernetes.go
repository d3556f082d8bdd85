package evidence

import "github.com/triflow/triflow/pkg/kube"

// Edit is an edit of a Kubernetes object that can affect an entity. With the operation kube.Restarted, the object is a
// Secret that a new container of the entity has read.
type Edit struct {
	kube.Edit
	Entity string `json:"entity"`
	// AtStart is true if the entity reads the edited values only when one of its containers starts.
	AtStart bool `json:"atStart,omitempty"`
	// Started is the first time at which the watcher saw a container of the entity start with the edit, or 0.
	Started Time `json:"started,omitempty"`
	// Resolver is true if the entity serves DNS.
	Resolver bool     `json:"resolver,omitempty"`
	Workload Workload `json:"workload,omitzero"`
}

// Workload is the target of a report, as the watcher knows it.
type Workload struct {
	// Target has the identity and the addresses.
	Target  kube.Target `json:"target"`
	Cluster string      `json:"cluster,omitempty"`
	// Unobserved is true if no telemetry names the workload. Its ID is then absent from the entities.
	Unobserved bool `json:"unobserved,omitempty"`
	// Dependencies has the entities whose addresses are in its settings.
	Dependencies []string `json:"dependencies,omitempty"`
}

// At returns the time of e.
func (e *Edit) At() Time { return TimeOf(e.Time) }

// Problem is the period in which a Kubernetes object had a problem that concerns an entity.
type Problem struct {
	// Problem is the last report before the end. It is established if any report was.
	kube.Problem
	Entity string `json:"entity"`
	Range  Range  `json:"range"`
	// Ongoing is true if the problem is still being reported.
	Ongoing bool `json:"ongoing,omitempty"`
	// Resolver is as in Edit.
	Resolver bool     `json:"resolver,omitempty"`
	Workload Workload `json:"workload,omitzero"`
}

package evidence

import "github.com/triflow/triflow/pkg/kube"

// Edit is an edit of a Kubernetes object that can affect an entity.
type Edit struct {
	kube.Edit
	Entity string `json:"entity"`
	// AtStart is true if the entity reads the edited values only when one of its containers starts.
	AtStart bool `json:"atStart,omitempty"`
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
}

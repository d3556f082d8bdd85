package explain

import (
	"errors"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/incident"
)

// Arguments holds the arguments of Explain other than the scene and the knowledge base, so that the explanation can be repeated.
// It can be stored with encoding/gob.
type Arguments struct {
	Incident   Incident
	Comparison Comparison
	Examples   []cause.Example
	Outcomes   []cause.Outcome
}

// Validate returns an error if Explain cannot be called with a, as may happen if a was read from a file.
func (a *Arguments) Validate() error {
	isEmpty := func(g incident.Group) bool { return len(g) == 0 }

	if isEmpty(a.Incident.Group) || slices.ContainsFunc(a.Incident.Others, isEmpty) {
		return errors.New("an incident has no alerts")
	}

	return a.Comparison.Validate()
}

package history

import (
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

// dependencyIndex holds the dependencies in the service graph by name.
type dependencyIndex map[string]map[entity.Service]bool

func newDependencyIndex(all []*series) dependencyIndex {
	x := make(dependencyIndex)
	for _, s := range all {
		l := s.GetLabels()
		if l[spanseries.ClientKind] != "" {
			x.add(entity.ParseService(l[spanseries.Client]))
		}
		if l[spanseries.ServerKind] != "" {
			x.add(entity.ParseService(l[spanseries.Server]))
		}
	}
	return x
}

func (x dependencyIndex) add(d entity.Service) {
	if x[d.Name] == nil {
		x[d.Name] = make(map[entity.Service]bool)
	}
	x[d.Name][d] = true
}

// match returns the only dependency that differs from the one that a Collector receiver monitors by
// missing qualifiers at most. It returns monitored if there are none or several.
func (x dependencyIndex) match(monitored entity.Service) entity.Service {
	compatible := func(a, b string) bool { return a == b || a == "" || b == "" }
	match, found := monitored, false
	for d := range x[monitored.Name] {
		if compatible(d.Namespace, monitored.Namespace) && compatible(d.Environment, monitored.Environment) {
			if found {
				return monitored
			}
			match, found = d, true
		}
	}
	return match
}

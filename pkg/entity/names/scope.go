package names

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
)

// Scope selects the entities that match all of its fields, as a mute does. An empty field matches all.
type Scope struct {
	// Service is a filter for entity.MatchService.
	Service string
	// Namespace is a Kubernetes namespace or a service.namespace.
	Namespace   string
	Environment string
}

// WithKubernetes returns a copy of d that has Kubernetes namespaces. Each maps to the IDs of the entities that run in it.
func (d *Directory) WithKubernetes(namespaces map[string][]string) *Directory {
	return &Directory{entities: d.entities, aliases: d.aliases, kubernetes: namespaces}
}

// Namespaces returns a directory of the Kubernetes namespaces and the values of service.namespace.
func (d *Directory) Namespaces() *Directory {
	var all []string

	for namespace := range d.kubernetes {
		all = append(all, namespace)
	}

	for _, e := range d.entities {
		all = append(all, e.Namespace)
	}

	return ofPlainNames(all)
}

// Environments returns a directory of the environments.
func (d *Directory) Environments() *Directory {
	var all []string
	for _, e := range d.entities {
		all = append(all, e.Environment)
	}

	return ofPlainNames(all)
}

func ofPlainNames(names []string) *Directory {
	var ids []string

	for _, name := range names {
		if name != "" {
			ids = append(ids, entity.Service{Name: name}.ID())
		}
	}

	return New(ids, nil)
}

// HasScope reports whether a scope selects a known entity, or only a known Kubernetes namespace. An entity without
// an environment matches every known environment, because it takes the environment of its incident.
func (d *Directory) HasScope(s Scope) bool {
	if s.Environment != "" && !d.Environments().Has(s.Environment) {
		return false
	}

	running, isKubernetes := d.kubernetes[s.Namespace]
	if isKubernetes && s.Service == "" && s.Environment == "" {
		return true
	}

	for _, e := range d.entities {
		isInNamespace := s.Namespace == "" || s.Namespace == e.Namespace || slices.Contains(running, e.id)
		isInEnvironment := s.Environment == "" || e.Environment == "" || s.Environment == e.Environment

		if isInNamespace && isInEnvironment && entity.MatchService(s.Service, e.id) {
			return true
		}
	}

	return false
}

// Package scene describes the system around an incident: its entities with their instances, its changes, and the reports of
// Kubernetes. It reads no counts, and its functions are pure.
package scene

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// Sender describes when a resource has sent a signal.
type Sender struct {
	// Entity is the ID of the entity to which the resource belongs.
	Entity string
	entity.Resource
	Source evidence.Source
	// Times has the sorted ends of the windows with items. It is not empty.
	Times []evidence.Time
}

// Kinds has the kind of each entity, by ID.
type Kinds map[string]evidence.EntityKind

// Add registers an entity and returns its ID. An external endpoint that sends telemetry is a service.
func (k Kinds) Add(id string, kind evidence.EntityKind) string {
	if known := k[id]; known == "" || known == evidence.External {
		k[id] = kind
	}

	return id
}

// Directory names the entities of Kubernetes objects.
type Directory struct {
	// Kinds gains the nodes and the faulty workloads that send no telemetry.
	Kinds Kinds
	// Resolve returns the entity that a resource describes.
	Resolve func(entity.Resource) entity.Resource
	// Host returns the ID of the host with a name.
	Host func(name string) string
}

func (d *Directory) addResource(r entity.Resource) string {
	return d.Kinds.Add(r.Service.ID(), KindOf(r.Dependency))
}

func (d *Directory) addHost(name string) string { return d.Kinds.Add(d.Host(name), evidence.Host) }

// KindOf returns the kind of an entity with the given dependency kind, which is empty for a service.
func KindOf(dependency string) evidence.EntityKind {
	return cmp.Or(evidence.EntityKind(dependency), evidence.Service)
}

// workloadResource returns the resource of a workload or one of its pods.
func workloadResource(name, pod, namespace string) entity.Resource {
	return entity.Resource{
		Service:   entity.Service{Name: name, Namespace: namespace},
		Namespace: namespace, Workload: entity.Workload{Name: name}, Pod: pod, Instance: pod,
	}
}

// Input is the telemetry of a scene.
type Input struct {
	// Range and Complete are as in evidence.Snapshot.
	Range    evidence.Range
	Complete evidence.Time
	Senders  []Sender
	Events   []*evidencev1.KubernetesEvent
	Watched  Watched
}

// AddChanges sets the changes, the edits and the problems of out.
func AddChanges(out *evidence.Snapshot, in *Input, entities *Directory) {
	// A problem can make its workload an entity, whose edits and events then count.
	watched := newLocator(in, entities)

	out.Problems = watched.problems(in)
	out.Changes = changes(in, entities)
	out.Edits = watched.edits(in)
}

// activeWindows returns the sorted ends of the windows in which a source has any data.
func (in *Input) activeWindows(source evidence.Source) (windows []evidence.Time) {
	for i := range in.Senders {
		if s := &in.Senders[i]; s.Source == source {
			windows = evidence.Union(windows, s.Times)
		}
	}

	return slices.Clone(windows)
}

package scene

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rules"
)

// Entities returns the entities with their instances. An instance has its latest version and host.
func Entities(senders []Sender, kinds Kinds) (out []evidence.Entity) {
	instances := map[string]map[string]evidence.Instance{}
	namespaces, clusters := entity.Unique[string, string]{}, entity.Unique[string, string]{}
	workloadKinds := entity.Unique[string, string]{}
	for i := range senders {
		s := &senders[i]
		clusters.Add(s.Entity, s.Cluster)
		if s.Source == evidence.Spans {
			workloadKinds.Add(s.Entity, s.workloadKind())
		}
		if kinds[s.Entity] == evidence.Service { // other entities have the namespace of their exporter
			namespaces.Add(s.Entity, s.Namespace)
		}

		if s.Instance == "" {
			continue
		}
		if instances[s.Entity] == nil {
			instances[s.Entity] = map[string]evidence.Instance{}
		}

		instance := evidence.Instance{ID: s.Instance, Version: s.Version, Host: s.Host, Cluster: s.Cluster, Seen: s.extent()}
		if known, ok := instances[s.Entity][s.Instance]; ok {
			instance = mergeInstances(known, instance)
		}

		instances[s.Entity][s.Instance] = instance
	}

	criticalities := latestCriticalities(senders)

	for _, id := range slices.Sorted(maps.Keys(kinds)) {
		sorted := slices.SortedFunc(maps.Values(instances[id]), func(a, b evidence.Instance) int { return cmp.Compare(a.ID, b.ID) })
		out = append(out, evidence.Entity{
			ID: id, Kind: kinds[id], Instances: sorted, Namespace: namespaces[id], Cluster: clusters[id], WorkloadKind: workloadKinds[id],
			Criticality: criticalities[id],
		})
	}
	return out
}

// latestCriticalities returns the service.criticality that each entity has sent last. Of simultaneous values, it
// returns the most important one.
func latestCriticalities(senders []Sender) map[string]string {
	values := map[string]string{}
	times := map[string]evidence.Time{}

	for i := range senders {
		s := &senders[i]

		if s.Criticality == "" || len(s.Times) == 0 {
			continue
		}

		value := strings.ToLower(s.Criticality)
		end := s.extent().End

		if cmp.Or(cmp.Compare(end, times[s.Entity]), rules.CompareImportance(value, values[s.Entity])) > 0 {
			values[s.Entity] = value
			times[s.Entity] = end
		}
	}
	return values
}

// workloadKind returns the kind of the controller that the resource or the name of its pod shows, or "".
func (s *Sender) workloadKind() string {
	kind := s.Workload.Kind
	if kind == "" && entity.TemplateHash(s.Pod) != "" {
		return "Deployment"
	}
	return kind
}

// mergeInstances combines two observations of an instance. The version and host of the one that was
// seen last take precedence, or those of a in a tie.
func mergeInstances(a, b evidence.Instance) evidence.Instance {
	newer, older := a, b
	if b.Seen.End > a.Seen.End {
		newer, older = b, a
	}

	if newer.Version == "" {
		newer.Version = older.Version
	}
	if newer.Host == "" {
		newer.Host = older.Host
	}
	if newer.Cluster == "" {
		newer.Cluster = older.Cluster
	}

	newer.Seen.Start = min(newer.Seen.Start, older.Seen.Start)
	return newer
}

// extent returns the range from the start of the first window of s to its last point.
func (s *Sender) extent() evidence.Range {
	return evidence.Range{Start: s.Times[0].Add(-eventtime.Step), End: s.Times[len(s.Times)-1]}
}

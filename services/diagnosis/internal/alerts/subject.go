package alerts

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const noEntityReason = "The labels match no entity that had telemetry when the alert began. " +
	"A label such as service, job or deployment must name one, and namespace and cluster must agree."

// Rules are commonly named for their symptom.
var (
	slowName   = wordmatch.MustCompile(`(?i)latency|slow|duration|response.?time|p9\d`)
	failedName = wordmatch.MustCompile(`(?i)error|fail|5xx`)
)

// subject is the part of the system that the labels of an alert select.
type subject struct {
	// symptom is the tone of the facts that the name of the alert suggests, or 0. It chooses among simultaneous faults.
	symptom diff.Tone
	// id is the ID of the entity. If the labels do not identify exactly one, reason says why.
	id, reason string
	// scope selects the facts. isUnknown is true if the labels name something without telemetry, which has no facts.
	scope     diff.Scope
	isUnknown bool
}

// directory lists the entities of a time.
type directory struct {
	entities []evidence.Entity
	// aliases has the other names of each entity in the identity table, by its ID.
	aliases map[string][]string
}

func newDirectory(entities []evidence.Entity, identities []*diagnosisv1.Identity) directory {
	d := directory{entities: entities, aliases: map[string][]string{}}

	for _, i := range identities {
		for _, alias := range i.GetAliases() {
			d.aliases[i.GetId()] = append(d.aliases[i.GetId()], entity.ServiceName(alias.GetName()))
		}
	}

	return d
}

func routeOf(labels map[string]string) string {
	return cmp.Or(labels["http_route"], labels["route"], labels["uri"], labels["handler"], labels["span_name"])
}

func environmentOf(labels map[string]string) string {
	return cmp.Or(labels["deployment_environment_name"], labels["deployment_environment"], labels["environment"], labels["env"])
}

// namesOf returns the names that labels may give their entity. The most specific comes first, because the others may
// describe an exporter.
func namesOf(labels map[string]string) []string {
	if workload := cmp.Or(labels["deployment"], labels["statefulset"], labels["daemonset"]); workload != "" {
		return []string{workload}
	}

	host, _, _ := net.SplitHostPort(labels["instance"]) // empty without a port
	names := []string{
		labels["pod"], entity.WorkloadName(labels["pod"]), labels["service_name"], labels["service"], labels["app"], labels["instance"],
		strings.TrimPrefix(labels["job"], labels["namespace"]+"/"), labels["node"], host,
	}

	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// subjectOf returns the subject of an alert with some labels. Labels that name no entity, as after a sum, select their
// namespace or else the whole system.
func (d directory) subjectOf(labels map[string]string) subject {
	s := subject{reason: noEntityReason, scope: diff.Scope{Environment: environmentOf(labels)}}
	if route := routeOf(labels); route != "" {
		s.scope.Routes = []string{route}
	}

	if slowName.MatchString(labels["alertname"]) {
		s.symptom = diff.ToneSlow
	} else if failedName.MatchString(labels["alertname"]) {
		s.symptom = diff.ToneFailed
	}

	names := namesOf(labels)

	for _, name := range names {
		s.scope.Services = d.find(labels, func(e evidence.Entity) bool { return d.hasName(e, name) })
		if len(s.scope.Services) == 0 {
			s.scope.Services = d.find(labels, func(e evidence.Entity) bool { return e.ID == hostID(name) })
		}

		switch ids := s.scope.Services; {
		case len(ids) == 1:
			s.id = ids[0]
			s.reason = ""
			s.scope.Services = append(ids, d.onHost(ids[0])...)

			return s
		case len(ids) > 1:
			s.reason = "The labels match several entities named " + name + ". Add a namespace, environment or pod label to the rule."
			return s
		}
	}

	switch namespace := labels["namespace"]; {
	case len(names) > 0:
		s.isUnknown = true
	case namespace == "":
		s.reason = "The labels name no entity, so the facts cover the whole system."
	default:
		s.scope.Services = d.find(labels, func(e evidence.Entity) bool { return e.Namespace == namespace })
		s.isUnknown = len(s.scope.Services) == 0

		if !s.isUnknown {
			s.reason = "The labels name no entity, so the facts cover the namespace."
		}
	}

	return s
}

// find returns the IDs of the entities that match, and whose place the labels do not contradict.
func (d directory) find(labels map[string]string, matches func(evidence.Entity) bool) (ids []string) {
	agrees := func(label, value string) bool { return labels[label] == "" || value == "" || labels[label] == value }

	for _, e := range d.entities {
		if matches(e) && agrees("namespace", e.Namespace) && agrees("cluster", e.Cluster) {
			ids = append(ids, e.ID)
		}
	}

	environment := environmentOf(labels)

	return slices.DeleteFunc(ids, func(id string) bool {
		own := entity.ParseService(id).Environment
		return len(ids) > 1 && environment != "" && own != "" && own != environment
	})
}

func hostID(name string) string { return entity.Service{Name: identity.HostName(name)}.ID() }

// onHost returns the IDs of the other entities that describe the host with an ID or run on it. There are none for another entity.
func (d directory) onHost(id string) (ids []string) {
	isHost := func(name string) bool { return name != "" && (id == name || id == hostID(name)) }

	for _, e := range d.entities {
		runsOnHost := slices.ContainsFunc(e.Instances, func(i evidence.Instance) bool { return isHost(i.Host) })

		if e.ID != id && (runsOnHost || e.ID == hostID(id)) {
			ids = append(ids, e.ID)
		}
	}

	return ids
}

// hasName reports whether name is the name of e, an alias, or the ID of one of its instances.
func (d directory) hasName(e evidence.Entity, name string) bool {
	if entity.ServiceName(e.ID) == name || slices.Contains(d.aliases[e.ID], name) {
		return true
	}

	return slices.ContainsFunc(e.Instances, func(i evidence.Instance) bool { return i.ID == name })
}

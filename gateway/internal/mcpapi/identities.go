package mcpapi

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxRetries limits the further searches for one name.
const maxRetries = 8

// serviceTerm matches a condition on the service in a query. Its groups are the text before it, and its value.
var serviceTerm = regexp.MustCompile(`(^|[\s(])service\s*=\s*("(?:[^"\\]|\\.)*"|[^\s()]+)`)

// replicaAttributes can hold the name of a replica, and addressAttributes the host of a dependency.
var (
	replicaAttributes = []string{"service.instance.id", "k8s.pod.name", "host.name", "container.id"}
	addressAttributes = slices.Concat(semconv.ServerAddress.Keys(), semconv.PeerService.Keys(), semconv.PeerAddress.Keys())
	systemAttributes  = slices.Concat(semconv.DBSystem.Keys(), semconv.MessagingSystem.Keys())
)

// namedEntity is an entity under a name that facts use. Searches know only the services that have sent telemetry.
type namedEntity struct {
	*diagnosisv1.Identity
	// replica is set if the name selects one.
	replica string
	// callerIDs has the entities that depend on it.
	callerIDs []string
}

// findEntity looks up a name, an alias or a replica in the identity table at a time, which may be nil. A failed lookup
// finds nothing.
func (a API) findEntity(ctx context.Context, name string, end *timestamppb.Timestamp) (found namedEntity, ok bool) {
	if name == "" {
		return found, false
	}

	// The table covers only minutes, and a range may end after the telemetry.
	table, _ := a.Diagnosis.ListIdentities(ctx, &diagnosisv1.ListIdentitiesRequest{EndTime: end})
	if len(table.GetIdentities()) == 0 && end != nil {
		table, _ = a.Diagnosis.ListIdentities(ctx, new(diagnosisv1.ListIdentitiesRequest))
	}

	isAlias := func(r *diagnosisv1.Relation) bool { return entity.MatchService(name, r.GetName()) }

	for _, e := range table.GetIdentities() {
		switch {
		case e.GetName() == name, entity.MatchService(name, e.GetId()):
			found = namedEntity{Identity: e}
		case found.Identity != nil:
		case slices.Contains(e.GetReplicas(), name):
			found = namedEntity{Identity: e, replica: name}
		case slices.ContainsFunc(e.GetAliases(), isAlias):
			found = namedEntity{Identity: e}
		}
	}

	isFound := func(r *diagnosisv1.Relation) bool { return r.GetName() == found.GetName() }

	for _, e := range table.GetIdentities() {
		if slices.ContainsFunc(e.GetDependencies(), isFound) {
			found.callerIDs = append(found.callerIDs, e.GetId())
		}
	}

	return found, found.Identity != nil
}

// canonicalName returns the ID of the entity with a name that only facts use, such as a replica. It returns any other
// name unchanged.
func (a API) canonicalName(ctx context.Context, name string, end *timestamppb.Timestamp) string {
	if a.isService(ctx, name) {
		return name
	}

	if e, ok := a.findEntity(ctx, name, end); ok {
		return e.GetId()
	}

	return name
}

// senderConditions returns conditions that select the spans or logs that e has sent, the most specific first.
func (e namedEntity) senderConditions() (conditions []string) {
	services := []string{e.GetId()}
	for _, alias := range e.GetAliases() {
		services = append(services, alias.GetName())
	}

	for _, service := range services {
		condition := fmt.Sprintf("service=%q", service)
		if e.replica != "" {
			condition += " " + anyAttribute(replicaAttributes, e.replica)
		}

		conditions = append(conditions, condition)
	}

	return conditions
}

// spanConditions is like senderConditions. For a dependency, it begins with the calls to it.
func (e namedEntity) spanConditions() (conditions []string) {
	if e.replica != "" {
		return e.senderConditions()
	}

	system, host, isStore := strings.Cut(entity.ServiceName(e.GetId()), "@")
	if !isStore {
		return append([]string{anyAttribute(addressAttributes, system)}, e.senderConditions()...)
	}

	conditions = append(conditions, anyAttribute(addressAttributes, host))

	// Some clients record no address.
	for _, caller := range e.callerIDs {
		conditions = append(conditions, fmt.Sprintf("service=%q %s", caller, anyAttribute(systemAttributes, system)))
	}

	return append(conditions, e.senderConditions()...)
}

func anyAttribute(keys []string, value string) string {
	var terms []string
	for _, key := range keys {
		terms = append(terms, fmt.Sprintf("%s=%q", key, value))
	}

	return "(" + strings.Join(terms, " OR ") + ")"
}

// entitySearch is a search whose query selects a service, which may be any name that facts use.
type entitySearch struct {
	query, service string
	end            *timestamppb.Timestamp
	// conditions returns the replacements for the condition on the service.
	conditions func(namedEntity) []string
	// run returns a page of results, or noResults.
	run func(query string) (string, error)
}

// searchEntity runs s. Without results for a name that has sent no such telemetry, it searches for the entity of that name.
func (a API) searchEntity(ctx context.Context, s entitySearch) (string, error) {
	text, err := s.run(s.query)

	term := serviceTerm.FindStringSubmatchIndex(s.query)
	if err != nil || text != noResults || s.service == "" {
		return text, err
	}

	e, ok := a.findEntity(ctx, s.service, s.end)
	if !ok || term == nil {
		return text, a.checkService(ctx, s.service)
	}

	conditions := s.conditions(e)

	for _, condition := range conditions[:min(len(conditions), maxRetries)] {
		query := s.query[:term[3]] + condition + s.query[term[1]:]

		if text, err := s.run(query); err == nil && text != noResults {
			return fmt.Sprintf("These are the results of another query, which further pages require: %q\n%s", query, text), nil
		}
	}

	return noResults, nil
}

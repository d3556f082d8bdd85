package entity

import (
	"regexp"
	"strings"
)

// UnknownService is the name of the service of a resource that identifies none.
const UnknownService = "unknown_service"

const (
	namespaceTag   = ",namespace="
	environmentTag = ",environment="
)

// Service identifies a service. A name is unique only within its namespace and environment, both of
// which may be empty.
type Service struct {
	Name, Namespace, Environment string
}

// ID returns a string that is distinct for each service, such as
// "api,namespace=shop,environment=prod". Empty qualifiers are omitted and commas within a part are
// doubled, so the ID of an unqualified service is normally its name.
func (s Service) ID() string {
	id := escape(s.Name)
	if s.Namespace != "" {
		id += namespaceTag + escape(s.Namespace)
	}
	if s.Environment != "" {
		id += environmentTag + escape(s.Environment)
	}
	return id
}

// Label returns the name for display, followed by the qualifiers if there are any: "api (shop, prod)".
func (s Service) Label() string {
	switch {
	case s.Namespace == "" && s.Environment == "":
		return s.Name
	case s.Namespace == "" || s.Environment == "":
		return s.Name + " (" + s.Namespace + s.Environment + ")"
	}

	return s.Name + " (" + s.Namespace + ", " + s.Environment + ")"
}

// ParseService reverses Service.ID. Text without qualifiers is returned as the name.
func ParseService(id string) Service {
	if !strings.Contains(id, ",") {
		return Service{Name: id}
	}

	rest, environment := cutTag(id, environmentTag)
	name, namespace := cutTag(rest, namespaceTag)
	return Service{unescape(name), unescape(namespace), unescape(environment)}
}

// ServiceName returns the name part of a service ID.
func ServiceName(id string) string { return ParseService(id).Name }

// MatchService reports whether a user's filter selects the service with the given ID. A plain name
// selects that name in every namespace and environment, and an ID with qualifiers selects exactly
// one service. "api,namespace=" therefore selects only the unqualified service. An empty filter
// selects all.
func MatchService(filter, id string) bool {
	if filter == "" || filter == id {
		return true
	}

	service := ParseService(id)
	return filter == service.Name || ParseService(filter) == service
}

// ExactFilter returns a filter for MatchService that selects only the service with the given ID.
func ExactFilter(id string) string {
	if s := ParseService(id); s.Namespace == "" && s.Environment == "" {
		return id + namespaceTag
	}
	return id
}

func escape(part string) string   { return strings.ReplaceAll(part, ",", ",,") }
func unescape(part string) string { return strings.ReplaceAll(part, ",,", ",") }

// cutTag is like strings.Cut but skips doubled commas.
func cutTag(s, tag string) (before, after string) {
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] != ',':
		case strings.HasPrefix(s[i:], ",,"):
			i++
		case strings.HasPrefix(s[i:], tag):
			return s[:i], s[i+len(tag):]
		}
	}
	return s, ""
}

// unidentifiedPattern matches the names that Unidentified returns.
var unidentifiedPattern = regexp.MustCompile(`^unidentified (?:\w+ )?dependency of (.+)$`)

// Unidentified returns the ID of a dependency that telemetry does not name, such as "unidentified mongo
// dependency of profile". caller is the ID of the service that uses it. product is one word or empty.
func Unidentified(caller, product string) string {
	s := ParseService(caller)
	s.Name = "unidentified " + strings.TrimSpace(product+" dependency of") + " " + s.Name
	return s.ID()
}

// Identified returns the caller of an unidentified dependency, and any other ID unchanged.
func Identified(id string) string {
	s := ParseService(id)
	match := unidentifiedPattern.FindStringSubmatch(s.Name)
	if match == nil {
		return id
	}

	s.Name = match[1]
	return s.ID()
}

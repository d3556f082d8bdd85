// Package rules parses, validates and matches the rules that set the importance and the team of
// operations. It performs no I/O, and is safe for concurrent use.
package rules

import (
	"cmp"
	"slices"
	"strings"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// The importances are the values of the resource attribute service.criticality.
const (
	Critical = "critical"
	High     = "high"
	Medium   = "medium"
	Low      = "low"
)

// IsImportance reports whether s is one of the four importances.
func IsImportance(s string) bool { return slices.Contains([]string{Critical, High, Medium, Low}, s) }

// CompareImportance orders importances from Low to Critical. The empty one is just below High, which has the same effect.
func CompareImportance(a, b string) int {
	order := []string{Low, Medium, "", High, Critical}
	return cmp.Compare(slices.Index(order, a), slices.Index(order, b))
}

// Weigh returns the severity of harm to an operation of some importance. It never raises INFO, because such harm
// is within the ordinary excursions of the operation.
func Weigh(severity diagnosisv1.Severity, importance string) diagnosisv1.Severity {
	switch {
	case importance == Low:
		return min(severity, diagnosisv1.Severity_SEVERITY_INFO)
	case importance == Medium:
		return min(severity, diagnosisv1.Severity_SEVERITY_WARNING)
	case importance == Critical && severity == diagnosisv1.Severity_SEVERITY_WARNING:
		return diagnosisv1.Severity_SEVERITY_CRITICAL
	}
	return severity
}

// List is an ordered list of rules. It must not be modified once it is in use.
type List []*diagnosisv1.Rule

// Target is an operation or, without Route, an entity. Unknown fields are empty.
type Target struct {
	Environment                           string
	ServiceNamespace, KubernetesNamespace string
	Service, Route                        string
	// Criticality is service.criticality. Values other than the four importances have no effect.
	Criticality string
}

// Setting is an importance or a team with its origin. It is zero if nothing sets a value.
type Setting struct {
	Value string
	// Rule is the position of the rule, from 1. It is 0 for service.criticality.
	Rule int
}

// Importance returns the importance from the first rule that matches t and sets one, or else from t.Criticality.
func (l List) Importance(t Target) Setting {
	s := l.first(t, importanceOf)
	if s.Value == "" && IsImportance(t.Criticality) {
		s.Value = t.Criticality
	}
	return s
}

// importanceOf returns the importance that a rule sets.
func importanceOf(r *diagnosisv1.Rule) string {
	if lowersByOmission(r) {
		return ""
	}

	return r.GetImportance()
}

// lowersByOmission reports whether a rule would lower every incident only because it has no pattern. An empty variable in a
// script gives such a rule.
func lowersByOmission(r *diagnosisv1.Rule) bool {
	hasPattern := cmp.Or(r.GetEnvironment(), r.GetNamespace(), r.GetService(), r.GetRoute(), r.GetLog()) != ""
	return !hasPattern && (r.GetImportance() == Low || r.GetImportance() == Medium)
}

// Team returns the team from the first rule that matches t and sets one.
func (l List) Team(t Target) Setting { return l.first(t, (*diagnosisv1.Rule).GetTeam) }

// LogSeverity returns the severity of a new error log of t, according to the first rule that matches its message.
func (l List) LogSeverity(t Target, message string) diagnosisv1.Severity {
	for _, r := range l {
		if r.GetLog() != "" && Match(r.GetLog(), message) && matches(r, t) {
			return Weigh(diagnosisv1.Severity_SEVERITY_WARNING, r.GetImportance())
		}
	}
	return diagnosisv1.Severity_SEVERITY_INFO
}

func (l List) first(t Target, output func(*diagnosisv1.Rule) string) Setting {
	for i, r := range l {
		if value := output(r); value != "" && r.GetLog() == "" && matches(r, t) {
			return Setting{Value: value, Rule: i + 1}
		}
	}
	return Setting{}
}

func matches(r *diagnosisv1.Rule, t Target) bool {
	namespace := orAll(r.GetNamespace())
	isInNamespace := Match(namespace, t.ServiceNamespace) || Match(namespace, t.KubernetesNamespace)
	isInEnvironment := Match(orAll(r.GetEnvironment()), t.Environment)
	isOperation := Match(orAll(r.GetService()), t.Service) && MatchRoute(orAll(r.GetRoute()), t.Route)

	return isInNamespace && isInEnvironment && isOperation
}

func orAll(pattern string) string { return cmp.Or(pattern, "*") }

// Match reports whether a pattern matches all of s. An asterisk matches any text, including slashes. No other
// character is special, because routes contain braces, brackets and question marks.
func Match(pattern, s string) bool {
	prefix, pattern, hasWildcard := strings.Cut(pattern, "*")
	if !hasWildcard {
		return s == prefix
	}

	s, ok := strings.CutPrefix(s, prefix)
	for ok {
		part, rest, hasMore := strings.Cut(pattern, "*")
		if !hasMore {
			return strings.HasSuffix(s, part)
		}

		pattern = rest
		_, s, ok = strings.Cut(s, part)
	}
	return false
}

// MatchRoute is like Match for an operation such as "POST /checkout". The pattern may omit the method.
func MatchRoute(pattern, operation string) bool {
	method, route, hasRoute := strings.Cut(operation, " ")
	hasMethod := hasRoute && method == strings.ToUpper(method)

	return Match(pattern, operation) || hasMethod && Match(pattern, route)
}

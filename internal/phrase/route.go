package phrase

import (
	"regexp"
	"regexp/syntax"
	"strings"
)

// maxRouteBytes is the length of a route that fits into a title.
const maxRouteBytes = 28

// methodPrefix matches the method at the start of a span name. Micrometer writes it as in "http post".
var methodPrefix = regexp.MustCompile(`^(?i:(?:http )?(get|head|post|put|patch|delete|options))(?: |$)`)

// Route returns the name of a request with its method in capitals, and with a template in place of a regular expression.
// It leaves other span names as they are.
func Route(name string) string {
	match := methodPrefix.FindStringSubmatch(name)
	if match == nil {
		return template(name)
	}

	// A store may have commands with the same names.
	method, path := match[1], name[len(match[0]):]
	if len(match[0]) > len(method)+1 {
		method = strings.ToUpper(method)
	}

	return strings.TrimSpace(method + " " + template(path))
}

// template converts a path that is a regular expression, as the routes of Django are.
func template(path string) string {
	isPattern := strings.HasPrefix(path, "^") || strings.HasSuffix(path, "$") || strings.Contains(path, "(?P<")
	if !isPattern {
		return path
	}

	pattern, err := syntax.Parse(path, syntax.Perl)
	if err != nil {
		return path
	}

	return "/" + strings.TrimPrefix(templateOf(pattern), "/")
}

func templateOf(pattern *syntax.Regexp) string {
	switch pattern.Op {
	case syntax.OpLiteral:
		return string(pattern.Rune)
	case syntax.OpBeginText, syntax.OpEndText, syntax.OpEmptyMatch, syntax.OpQuest:
		return ""
	case syntax.OpAnyCharNotNL: // a dot that its author has not escaped
		return "."
	case syntax.OpConcat:
		var b strings.Builder
		for _, part := range pattern.Sub {
			b.WriteString(templateOf(part))
		}

		return b.String()
	default:
	}

	if pattern.Name != "" {
		return "{" + pattern.Name + "}"
	}

	return "*"
}

// ShortRoute drops whole segments from the start of a long route. It keeps the method and the last segment that is no
// parameter, as in "POST …/process-instances".
func ShortRoute(route string) string {
	method, path, _ := strings.Cut(route, "/")
	if len(route) <= maxRouteBytes || path == "" {
		return route
	}

	segments := strings.Split(strings.TrimSuffix(path, "/"), "/")

	first := len(segments) - 1
	for first > 0 && strings.IndexAny(segments[first], "{:<*.") == 0 {
		first--
	}

	if first == 0 {
		return route
	}

	return method + "…/" + strings.Join(segments[first:], "/")
}

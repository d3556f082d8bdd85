// Package search parses the query syntax of trace and log searches into filters:
//
//	service=checkout duration>500ms http.route!=/health
//	(severity>=warn OR retries>2) "connection reset" NOT k8s.pod.name=canary-*
//	{ span.db.system = "redis" } && { status = error }
//
// docs/reference/query-syntax.md describes the syntax. Errors at a position in the text are of type
// *filter.SyntaxError. All functions are safe for concurrent use.
package search

// Package expr compiles the CEL expressions of a pipeline and evaluates them on encoded OTLP.
//
//	item         the span, log record or data point; see fields.go
//	attributes   item attributes: attributes["http.route"]
//	resource     resource attributes: resource["service.name"]
//	scope        scope.name, scope.version, scope.attributes
//	tenant       the tenant name
//	metric       the current metric, with "on: metric"
//	event, link  the current event or link, with "on: events" or "on: links"
//
// An expression can access its target and the target's ancestors, so one on a resource has only
// resource and tenant. Fields are decoded on access. Unknown fields and type errors are found at
// compile time, but evaluation can still fail, for example on a missing attribute.
//
// Evaluation is deterministic and terminates. The cost of an expression is derived from its size
// and the bytes it reads; one with a comprehension is also metered and stopped at MaxCost. A
// Program is safe for concurrent use, but a Record is not.
package expr

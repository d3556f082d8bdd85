package instrumentation

import (
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	who           = assemblyv1.Question_QUESTION_WHO
	where         = assemblyv1.Question_QUESTION_WHERE
	how           = assemblyv1.Question_QUESTION_HOW
	whichRequests = assemblyv1.Question_QUESTION_WHICH_REQUESTS
	whatChanged   = assemblyv1.Question_QUESTION_WHAT_CHANGED

	yes     = assemblyv1.Answerable_ANSWERABLE_YES
	partly  = assemblyv1.Answerable_ANSWERABLE_PARTLY
	unknown = assemblyv1.Answerable_ANSWERABLE_UNKNOWN
	no      = assemblyv1.Answerable_ANSWERABLE_NO
)

const (
	// few, some and most are shares of spans. A rule needs most if faults or background work also violate it.
	few, some, most = 0.01, 0.1, 0.5
	// several is the number of spans from which a violation is not an exception.
	several = 5
	// minSpans is the size of a sample below which the absence of a violation means nothing.
	minSpans = 10
	// minRequests is the number of requests that detection needs to judge latency.
	minRequests = 10
	// minHistory is the age from which the profile of an operation is usable.
	minHistory = time.Minute
)

// effects holds the best answer that remains for each question.
type effects map[assemblyv1.Question]assemblyv1.Answerable

type rule struct {
	name, scoreRule, title string
	// An effect of no becomes partly unless most spans are affected.
	effects effects
	count   func(*facts) count
	// A rule that counts spans is violated from minShare. With fewer than minAffected spans, it is undecided.
	minShare    float64
	minAffected int
	// evidence follows "3 of 4 sampled" if the rule counts spans.
	evidence string
	fix      string
	// languageFixes continues fix, by telemetry.sdk.language.
	languageFixes map[string]string
}

// when returns the count of a rule about a whole service.
func when(isViolated bool) count {
	if isViolated {
		return count{affected: 1, total: 1}
	}
	return count{total: 1}
}

func (f *facts) hasLowTraffic() bool {
	// Some libraries report the calls to a store under the name of that store.
	if f.entries == 0 && f.spans >= minSpans {
		return false
	}

	// Jobs without a server or consumer span are known only from the sample.
	isRare := f.Requests > 0 && f.Requests < int(f.Observed.Minutes())
	return f.HasTraces && (isRare || max(f.Requests, f.entries) < minRequests)
}

// rules is ordered by effect: gaps that hide a fault or blame the wrong service, then too little data,
// then gaps that leave the explanation incomplete. It is never modified.
var rules = []rule{
	{
		name: "service-name", scoreRule: "RES-005", title: "The service has no name",
		effects:  effects{who: partly, where: no},
		count:    func(f *facts) count { return when(strings.HasPrefix(f.ID, entity.UnknownService)) },
		evidence: "service.name is missing or has the default value, so different programs count as one service.",
		fix:      "Set OTEL_SERVICE_NAME to a different name for each service.",
	},
	{
		name: "propagation", title: "Calls lose the trace context",
		effects:  effects{who: partly, where: no, whichRequests: partly},
		count:    func(f *facts) count { return f.lostCalls },
		minShare: few, minAffected: several,
		evidence: "calls to services start a new trace in the callee.",
		fix:      "Set OTEL_PROPAGATORS=tracecontext,baggage on both sides, and let proxies forward the traceparent header.",
		languageFixes: map[string]string{
			"go":     "Go ignores that variable: call otel.SetTextMapPropagator(propagation.TraceContext{}).",
			"nodejs": "Node.js: start the SDK with NodeSDK.start() or provider.register(), which install the propagator.",
			"rust":   "Rust: call global::set_text_map_propagator(TraceContextPropagator::new()).",
			"webjs":  "Browsers: list the backend in propagateTraceHeaderCorsUrls.",
		},
	},
	{
		name: "span-names", scoreRule: "SPA-003", title: "Span names contain IDs",
		effects:  effects{who: no, how: partly},
		count:    func(f *facts) count { return f.withID },
		minShare: some, minAffected: several,
		evidence: "requests have an ID in their name, so their operation has no baseline.",
		fix:      "Name spans after the route, such as GET /orders/{id}, and put the ID into an attribute.",
	},
	{
		name: "route", title: "Requests have no route",
		effects:  effects{who: partly, whichRequests: partly},
		count:    func(f *facts) count { return f.unrouted },
		minShare: most, minAffected: several,
		evidence: "HTTP requests are not named after a route.",
		fix:      "Instrument the web framework, which sets http.route and the span name.",
		languageFixes: map[string]string{
			"dotnet": ".NET: call AddAspNetCoreInstrumentation().",
			"go":     "Go: use otelgin, otelecho or otelmux, or return Request.Pattern from otelhttp.WithSpanNameFormatter.",
			"java":   "Java: run with -javaagent:opentelemetry-javaagent.jar.",
			"nodejs": "Node.js: run with --require @opentelemetry/auto-instrumentations-node/register.",
			"python": "Python: run opentelemetry-bootstrap -a install.",
		},
	},
	{
		name: "client-roots", scoreRule: "SPA-004", title: "Calls belong to no request",
		effects:  effects{who: partly, where: partly},
		count:    func(f *facts) count { return f.rootCalls },
		minShare: most, minAffected: several,
		evidence: "calls have no parent span.",
		fix:      "Start a span for each request or job, and make the calls in its context.",
		languageFixes: map[string]string{
			"go": "Go: pass the request's context, as with QueryContext and NewRequestWithContext.",
		},
	},
	{
		name: "orphans", scoreRule: "SPA-002", title: "Parent spans are missing",
		effects:  effects{where: partly},
		count:    func(f *facts) count { return f.orphans },
		minShare: most, minAffected: several,
		evidence: "requests have a parent span that was not received.",
		fix:      "Export the spans of callers and proxies too, and set OTEL_TRACES_SAMPLER to a parentbased sampler.",
	},
	{
		name: "message-context", title: "Messages lose the trace context",
		effects:  effects{where: partly},
		count:    func(f *facts) count { return f.lostMessages },
		minShare: most, minAffected: several,
		evidence: "messages from traced producers are processed without a parent or a link.",
		fix:      "Inject the context into the message headers, and extract it in the consumer.",
	},
	{
		name: "peer-address", title: "Calls have no address",
		effects:  effects{where: partly},
		count:    func(f *facts) count { return f.unaddressed },
		minShare: some, minAffected: several,
		evidence: "calls do not identify their target.",
		fix:      "Set server.address and server.port on client spans.",
	},
	{
		// Such a service is often a third-party server, so the defects of traced services come first.
		name: "traces", title: "No traces",
		effects:  effects{who: partly, where: partly, how: partly, whichRequests: no, whatChanged: unknown},
		count:    func(f *facts) count { return when(!f.HasTraces) },
		evidence: "Only metrics or logs were received.",
		fix:      "Add an OpenTelemetry SDK or agent with OTEL_TRACES_EXPORTER=otlp. For a third-party server, trace its callers.",
	},
	{
		name: "traffic", title: "Too little traffic",
		effects:  effects{who: partly, whichRequests: partly},
		count:    func(f *facts) count { return when(f.hasLowTraffic()) },
		evidence: fmt.Sprintf("There were fewer than %d requests, or less than one per minute.", minRequests),
		fix:      "Send synthetic requests to the important routes.",
	},
	{
		name: "baseline", title: "No baseline yet",
		effects:  effects{who: unknown},
		count:    func(f *facts) count { return when(f.History < minHistory) },
		evidence: "The telemetry covers less than a minute.",
		fix:      "Send a few minutes of normal telemetry.",
	},
	{
		name: "sample", title: "Too few spans to check",
		effects:  effects{who: unknown, where: unknown, how: unknown, whichRequests: unknown, whatChanged: unknown},
		count:    func(f *facts) count { return when(f.HasTraces && f.spans < minSpans) },
		evidence: fmt.Sprintf("The sample has fewer than %d spans of the service, apart from health checks.", minSpans),
		fix:      "Check this service alone, select a longer time range, or keep more of its traces.",
	},
	{
		name: "version", title: "No version",
		effects:  effects{whatChanged: partly},
		count:    func(f *facts) count { return f.unversioned },
		minShare: some,
		evidence: "spans have no service.version.",
		fix:      "Add service.version=VERSION to OTEL_RESOURCE_ATTRIBUTES, with a new value for each release.",
	},
	{
		name: "instance", scoreRule: "RES-001", title: "No instance ID",
		effects:  effects{whichRequests: partly},
		count:    func(f *facts) count { return f.withoutInstance },
		minShare: some,
		evidence: "spans do not identify their replica.",
		fix:      "Add service.instance.id=ID to OTEL_RESOURCE_ATTRIBUTES, with a different value for each replica.",
		languageFixes: map[string]string{
			"nodejs": "Node.js: or set OTEL_NODE_RESOURCE_DETECTORS=env,host,process,serviceinstance.",
		},
	},
	{
		name: "statement", title: "Database calls have no statement",
		effects:  effects{how: partly},
		count:    func(f *facts) count { return f.withoutStatement },
		minShare: most, minAffected: several,
		evidence: "database calls have neither a statement nor an operation.",
		fix:      "Set db.query.text or db.query.summary on database spans.",
	},
	{
		name: "error-details", title: "Errors have no description",
		effects:  effects{how: partly},
		count:    func(f *facts) count { return f.undescribedErrors },
		minShare: most, minAffected: several,
		evidence: "errors have no message, exception or status code.",
		fix:      "Record the exception on the span, or set error.type.",
		languageFixes: map[string]string{
			"go": "Go: call span.RecordError(err).",
		},
	},
	{
		name: "metrics", title: "No metrics",
		effects:  effects{how: partly},
		count:    func(f *facts) count { return when(!f.HasMetrics) },
		evidence: "No metric points were received, so CPU, memory and pools cannot be examined.",
		fix:      "Set OTEL_METRICS_EXPORTER=otlp, or collect the metrics of the process or container.",
		languageFixes: map[string]string{
			"dotnet": ".NET: call AddRuntimeInstrumentation().",
			"go":     "Go: set a MeterProvider and start go.opentelemetry.io/contrib/instrumentation/runtime.",
			"nodejs": "Node.js: add @opentelemetry/instrumentation-runtime-node.",
			"python": "Python: install opentelemetry-instrumentation-system-metrics.",
		},
	},
	{
		name: "logs", title: "No logs",
		effects:  effects{how: partly},
		count:    func(f *facts) count { return when(!f.HasLogs) },
		evidence: "No log records were received.",
		fix:      "If the service writes logs, set OTEL_LOGS_EXPORTER=otlp or collect its log files.",
		languageFixes: map[string]string{
			"go": "Go: set a LoggerProvider and use a bridge such as otelslog.",
		},
	},
}

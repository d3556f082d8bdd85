package model

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

// enter starts a span, and makes it the current one of t.
func (t *task) enter(kind telemetry.Kind, name string, attributes telemetry.Attributes) *telemetry.Span {
	t.span = t.process.sender.Start(t.parent, kind, name, t.loop.Now(), attributes)
	t.parent = t.span.Context()

	return t.span
}

// record adds a span that ends now.
func (t *task) record(kind telemetry.Kind, name string, start time.Duration, attributes telemetry.Attributes, f *failure) {
	span := t.process.sender.Start(t.parent, kind, name, start, attributes)
	t.end(span, f)
}

// end ends a span with the exception of a failure, if there is one.
func (t *task) end(span *telemetry.Span, f *failure) {
	if f != nil && span != nil {
		message := t.addException(span, f).message
		if t.process.dialect.NoStatusMessage {
			message = ""
		}

		span.Fail(message)
	}

	span.End(t.loop.Now())
}

func (t *task) addException(span *telemetry.Span, f *failure) exception {
	e := f.exception(t.process.dialect.Language)
	span.AddEvent(t.loop.Now(), "exception", e.attributes())

	return e
}

func (e exception) attributes() telemetry.Attributes {
	return telemetry.Attributes{"exception.type", e.name, "exception.message", e.message}
}

func (t *task) logFailure(f *failure) {
	if p := t.process; p.dialect.HasLogs && p.sender != nil {
		e := f.exception(p.dialect.Language)
		p.sender.Log(t.parent, t.loop.Now(), telemetry.Error, "request failed: "+e.message, e.attributes())
	}
}

// logExit writes the last record of a process, and exports it.
func (w *world) logExit(p *process, f *failure) {
	if p.dialect.HasLogs {
		e := f.exception(p.dialect.Language)

		p.sender.Log(telemetry.Context{}, w.loop.Now(), telemetry.Error, "exiting after an unhandled error: "+e.message, e.attributes())
		p.sender.Export(w.pipeline(p.instance))
	}
}

// routeTemplate returns the value of http.route, or "".
func (t *task) routeTemplate() string {
	switch t.process.dialect.Routes {
	case dialect.SharedRoute:
		return "/items/:collection"
	case dialect.NoRoute:
		return ""
	}
	return t.request.route.Path
}

// rpcMethod returns the full name of the gRPC method that a service has for the route.
func (t *task) rpcMethod(service string) string {
	return fmt.Sprintf("shop.%s.v1.Service/%s_%s", scenario.ProductOf(service), t.request.route.Method, t.request.route.Topic())
}

// rpcCode returns the gRPC status of a call.
func rpcCode(f *failure) string {
	switch {
	case f == nil:
		return "OK"
	case f.isRejection():
		return "NOT_FOUND"
	case f.reason == timedOut:
		return "DEADLINE_EXCEEDED"
	case f.reason == canceled:
		return "CANCELLED"
	case f.reason != answered || f.status == http.StatusServiceUnavailable:
		return "UNAVAILABLE"
	}
	return "INTERNAL"
}

// requestTrace has the spans of a request that a process serves.
type requestTrace struct {
	*task
	start           time.Duration
	server, handler *telemetry.Span
	// labels has the attributes of its metric so far.
	labels telemetry.Attributes
}

func (t *task) traceRequest() *requestTrace {
	r := &requestTrace{task: t, start: t.loop.Now()}
	if t.process.sender == nil {
		t.parent = telemetry.Context{}
		return r
	}

	switch t.process.dialect.Schema {
	case dialect.Micrometer:
		r.startMicrometer()
	case dialect.Envoy:
		r.startEnvoy()
	default:
		r.startOpenTelemetry()
	}
	return r
}

func (r *requestTrace) startOpenTelemetry() {
	t := r.task
	d, route, template := t.process.dialect, t.request.route, t.routeTemplate()

	name := route.Method
	details := telemetry.Attributes{"url.path", route.Path}
	agentKey := "user_agent.original"

	switch {
	case d.IsGRPC:
		name = t.rpcMethod(t.process.name)
		r.labels = telemetry.Attributes{"rpc.system.name", "grpc", "rpc.method", name}
		details = nil
	case d.OldConventions:
		r.labels = telemetry.Attributes{"http.method", route.Method}
		details = telemetry.Attributes{"http.target", route.Path}
		agentKey = "http.user_agent"
	default:
		r.labels = telemetry.Attributes{"http.request.method", route.Method}
	}

	if template != "" && !d.IsGRPC {
		name += " " + template
		r.labels = append(r.labels, "http.route", template)
	}

	// A proxy passes the header on, and a service sends its own.
	if t.caller == "" || scenario.KindOf(t.caller) == scenario.Proxy {
		details = append(details, agentKey, t.request.agent)
	}

	r.server = t.enter(telemetry.Server, name, append(details, r.labels...))

	if d.HasMiddleware {
		t.record(telemetry.Internal, "middleware - jsonParser", r.start, telemetry.Attributes{"express.type", "middleware"}, nil)
		r.handler = t.enter(telemetry.Internal, "request handler - "+template, telemetry.Attributes{"express.type", "request_handler"})
	}
}

// end ends the spans of a request to which the process responds with a status.
func (r *requestTrace) end(f *failure, status int) {
	if r.server == nil {
		return
	}

	d := r.process.dialect
	isAbandoned := r.loop.Now() >= r.abandoned

	if f.isFault() {
		r.logFailure(f)
	}

	r.task.end(r.handler, f)

	switch {
	case d.IsGRPC:
		r.endRPC(f, isAbandoned)
	case d.Schema == dialect.Micrometer:
		r.endMicrometer(status)
	case d.Schema == dialect.Envoy:
		r.endEnvoy(f, status, isAbandoned)
	default:
		r.endHTTP(f, status, isAbandoned)
	}
}

func (r *requestTrace) endHTTP(f *failure, status int, isAbandoned bool) {
	d := r.process.dialect

	switch {
	case isAbandoned && d.AbandonedStatus != 0:
		status = d.AbandonedStatus
	case d.HidesOwnStatus && f != nil && f.reason != answered:
		status = http.StatusOK
	}

	instrument := telemetry.Instrument{Name: "http.server.request.duration", Unit: "s", Type: telemetry.Histogram}
	result := telemetry.Attributes{"http.response.status_code", status}

	if d.OldConventions {
		instrument = telemetry.Instrument{Name: "http.server.duration", Unit: "ms", Type: telemetry.Histogram}
		result = telemetry.Attributes{"http.status_code", status}
	}

	if status >= http.StatusInternalServerError {
		r.server.Fail("")

		recordsExceptions := d.Language == dialect.Python || d.Language == dialect.Java
		if recordsExceptions && !d.HandlesExceptions {
			r.addException(r.server, f)
		}
	}

	r.finish(instrument, result)
}

func (r *requestTrace) endRPC(f *failure, isAbandoned bool) {
	code := "INTERNAL"

	switch {
	case isAbandoned:
		code = rpcCode(&failure{reason: canceled})
	case f.isFault():
		r.server.Fail(f.exception(dialect.Go).message)
	default:
		code = rpcCode(f)
	}

	r.finish(telemetry.Instrument{Name: "rpc.server.call.duration", Unit: "s", Type: telemetry.Histogram}, telemetry.Attributes{"rpc.status_code", code})
}

func (r *requestTrace) finish(instrument telemetry.Instrument, result telemetry.Attributes) {
	now := r.loop.Now()

	r.server.Add(result)
	r.server.End(now)

	r.process.sender.Observe(instrument, now-r.start, append(r.labels, result...))
}

// callTrace has the span of one attempt of a call.
type callTrace struct {
	*task
	callee *instance
	// client is nil if the dialect has no such span.
	client *telemetry.Span
	start  time.Duration
}

func (t *task) traceCall(callee *instance) *callTrace {
	c := &callTrace{task: t, callee: callee, start: t.loop.Now()}

	d, route := t.process.dialect, t.request.route
	if d.NoClientSpans || t.process.sender == nil {
		return c
	}

	host := callee.name
	if d.RecordsIP {
		host = callee.ip()
	}

	url := fmt.Sprintf("http://%s:%d%s", host, callee.port(), route.Path)
	if callee.kind == scenario.ThirdParty {
		url = "https://" + host + "/v1" + route.Path
	}

	switch {
	case c.isRPC():
		method := t.rpcMethod(callee.name)
		c.client = t.enter(telemetry.Client, method, telemetry.Attributes{"rpc.system.name", "grpc", "rpc.method", method})
	case d.Schema == dialect.Micrometer:
		c.startMicrometer(url)
	case d.Schema == dialect.Envoy:
		c.startEnvoy()
	case d.OldConventions:
		c.client = t.enter(telemetry.Client, route.Method, telemetry.Attributes{"http.method", route.Method, "http.url", url})
	default:
		c.client = t.enter(telemetry.Client, cmp.Or(d.CallName, route.Method), telemetry.Attributes{
			"http.request.method", route.Method, "url.full", url, "server.address", host, "server.port", callee.port(),
		})
	}
	return c
}

func (c *callTrace) isRPC() bool {
	return c.callee.dialect.IsGRPC && c.process.kind == scenario.Service
}

// connected records that the call has a connection.
func (c *callTrace) connected() {
	switch {
	case c.isRPC():
		c.client.Add(telemetry.Attributes{"server.address", c.callee.ip(), "server.port", c.callee.port()})
	case c.process.dialect.HasMiddleware && c.callee.kind == scenario.ThirdParty:
		c.recordConnect(nil)
	}
}

// recordConnect adds the span of Node's net instrumentation, which ends even if the call never does.
func (c *callTrace) recordConnect(f *failure) {
	c.record(telemetry.Internal, "tcp.connect", c.start, telemetry.Attributes{"net.peer.name", c.callee.name, "net.peer.port", c.callee.port()}, f)
}

func (c *callTrace) end(f *failure) {
	if c.client == nil {
		return
	}

	d := c.process.dialect

	switch {
	case c.isRPC():
		c.client.Add(telemetry.Attributes{"rpc.status_code", rpcCode(f)})

		if f != nil {
			c.client.Fail(f.exception(d.Language).message)
		}
	case d.Schema == dialect.Micrometer:
		c.addMicrometerResult(f)
	case d.Schema == dialect.Envoy:
		c.addEnvoyResult(f)
	case f != nil && f.reason != answered:
		if f.reason == refused && d.HasMiddleware {
			c.recordConnect(f)
		}

		e := f.exception(d.Language)
		c.client.Fail(e.message)
		c.addResult(telemetry.Attributes{"error.type", e.name})
	default:
		c.addStatus(httpStatus(f))
	}

	c.client.End(c.loop.Now())
}

func httpStatus(f *failure) int {
	if f == nil {
		return http.StatusOK
	}
	return f.status
}

func (c *callTrace) addStatus(status int) {
	result := telemetry.Attributes{"http.response.status_code", status}
	if c.process.dialect.OldConventions {
		result = telemetry.Attributes{"http.status_code", status}
	}

	if status >= http.StatusBadRequest {
		c.client.Fail("")

		result = append(result, "error.type", strconv.Itoa(status))
	}

	c.addResult(result)
}

// addResult adds the result of an HTTP call to its span and to its metric, which has no peer in the old conventions.
func (c *callTrace) addResult(result telemetry.Attributes) {
	c.client.Add(result)

	d, duration := c.process.dialect, c.loop.Now()-c.start
	if d.OldConventions {
		c.process.sender.Observe(telemetry.Instrument{Name: "http.client.duration", Unit: "ms", Type: telemetry.Histogram}, duration, result)
		return
	}

	peer := telemetry.Attributes{"server.address", c.callee.name, "server.port", c.callee.port()}
	if d.RecordsIP {
		peer = telemetry.Attributes{"server.address", fmt.Sprint(c.callee.ip(), ":", c.callee.port()), "server.port", 0}
	}

	c.process.sender.Observe(telemetry.Instrument{Name: "http.client.request.duration", Unit: "s", Type: telemetry.Histogram}, duration, append(peer, result...))
}

// traceObjectStore starts the span of the AWS SDK, which has no address. Each attempt is an HTTP call below it.
func (t *task) traceObjectStore() (end func(*failure)) {
	method := "PutObject"
	if t.request.route.Method == http.MethodGet {
		method = "GetObject"
	}

	span := t.enter(telemetry.Client, "S3."+method, telemetry.Attributes{
		"rpc.system", "aws-api", "rpc.service", "S3", "rpc.method", method, "aws.s3.bucket", t.request.route.Topic(),
	})

	return func(f *failure) {
		if f != nil && f.status == http.StatusForbidden {
			span.Fail("InvalidAccessKeyId: the access key does not exist")

			f = nil
		}

		t.end(span, f)
	}
}

// traceSidecar starts the span of the caller's Envoy sidecar, as in report 63.
func (t *task) traceSidecar(callee *instance) (end func(f *failure, isOverflow bool)) {
	host := fmt.Sprintf("%s.shop.svc.cluster.local", callee.name)

	span := t.sidecarOf(t.process).Start(t.parent, telemetry.Client, fmt.Sprintf("%s:%d/*", host, callee.port()), t.loop.Now(), telemetry.Attributes{
		"component", "proxy", "http.method", t.request.route.Method, "http.url", fmt.Sprintf("http://%s:%d%s", callee.name, callee.port(), t.request.route.Path),
		"upstream_cluster", fmt.Sprintf("outbound|%d||%s", callee.port(), host),
	})
	t.parent = span.Context()

	return func(f *failure, isOverflow bool) {
		flags := "-"

		switch {
		case isOverflow:
			flags = "UO"
		case f != nil && f.reason != answered:
			flags = "DC"
		}

		span.Add(telemetry.Attributes{"http.status_code", strconv.Itoa(httpStatus(f)), "response_flags", flags})

		if f.isFault() {
			span.Fail("")
		}

		span.End(t.loop.Now())
	}
}

package model

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/test/simulation/telemetry"
)

func micrometerTimer(name string) telemetry.Instrument {
	return telemetry.Instrument{Name: name, Unit: "milliseconds", Type: telemetry.Histogram, Buckets: telemetry.NoBuckets}
}

// micrometerResponse returns the attributes of an HTTP response.
func micrometerResponse(status int) telemetry.Attributes {
	outcome := "SUCCESS"

	switch {
	case status >= http.StatusInternalServerError:
		outcome = "SERVER_ERROR"
	case status >= http.StatusBadRequest:
		outcome = "CLIENT_ERROR"
	}
	return telemetry.Attributes{"exception", "none", "outcome", outcome, "status", strconv.Itoa(status)}
}

func (r *requestTrace) startMicrometer() {
	route := r.request.route
	name := "http " + strings.ToLower(route.Method) + " " + r.routeTemplate()

	r.labels = telemetry.Attributes{"method", route.Method, "uri", r.routeTemplate()}
	r.server = r.enter(telemetry.Server, name, append(telemetry.Attributes{"http.url", route.Path}, r.labels...))
}

// endMicrometer leaves the span status unset, as Spring MVC does if the application handles its exceptions.
func (r *requestTrace) endMicrometer(status int) {
	r.finish(micrometerTimer("http.server.requests"), micrometerResponse(status))
}

func (c *callTrace) startMicrometer(url string) {
	c.client = c.enter(telemetry.Client, "http "+strings.ToLower(c.request.route.Method), telemetry.Attributes{"http.url", url})
}

// addMicrometerResult records the result of a call with WebClient. Any response gives the span the status OK.
func (c *callTrace) addMicrometerResult(f *failure) {
	labels := telemetry.Attributes{"client.name", c.callee.name, "method", c.request.route.Method, "uri", "none"}

	if f == nil || f.reason == answered {
		labels = append(labels, micrometerResponse(httpStatus(f))...)
		c.client.Succeed()
	} else {
		labels = append(labels, "exception", "WebClientRequestException", "outcome", "UNKNOWN", "status", "CLIENT_ERROR")
		c.client.Fail(c.addException(c.client, f).message)
	}

	c.client.Add(labels)
	c.process.sender.Observe(micrometerTimer("http.client.requests"), c.loop.Now()-c.start, labels)
}

// traceConnection records the spans of datasource-micrometer for a query that has just ended.
func (t *task) traceConnection(q query) {
	const databaseName = "shop"

	dataSource := telemetry.Attributes{"jdbc.datasource.name", databaseName}

	connection := t.process.sender.Start(t.parent, telemetry.Client, "connection", q.asked, dataSource)
	if !q.isSent {
		t.end(connection, q.failure)
		return
	}

	_, text := t.statement(q.server)
	t.record(telemetry.Client, "query", q.acquired, append(dataSource, "jdbc.query[0]", text, "peer.service", databaseName), q.failure)

	connection.AddEvent(q.acquired, "acquired", nil)
	connection.End(t.loop.Now())
}

// traceLettuce records a lookup in a cache. Only an attribute shows a failure.
func (t *task) traceLettuce(server *instance, start time.Duration, f *failure) {
	attributes := telemetry.Attributes{
		"db.system", "redis", "db.operation", "GET", "peer.service", "Redis",
		"net.sock.peer.addr", server.name, "net.sock.peer.port", strconv.Itoa(server.port()),
	}
	if f != nil {
		attributes = append(attributes, "lettuce.command.error", f.exception(t.process.dialect.Language).message)
	}

	t.record(telemetry.Client, "get", start, attributes, nil)
}

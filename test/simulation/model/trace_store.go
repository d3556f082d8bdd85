package model

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

// statement returns the operation and the text of the query of a route.
func (t *task) statement(server *instance) (operation, text string) {
	table, isRead := t.request.route.Topic(), t.request.route.Method == http.MethodGet

	switch isMongo := scenario.ProductOf(server.name) == "mongo"; {
	case isMongo && isRead:
		return "find", fmt.Sprintf(`{"find":"%s","filter":{"owner":"?"}}`, table)
	case isMongo:
		return "update", fmt.Sprintf(`{"update":"%s","updates":"?"}`, table)
	case isRead:
		return "SELECT", "SELECT id, title, venue FROM " + table + " WHERE owner = ?"
	}
	return "UPDATE", "UPDATE " + table + " SET venue = ? WHERE id = ?"
}

// serverAttributes identifies a database or a cache. The instrumentation of MongoDB records the resolved address.
func serverAttributes(server *instance, system string) telemetry.Attributes {
	address := server.name
	if system == "mongodb" {
		address = server.ip()
	}
	return telemetry.Attributes{"db.system.name", system, "server.address", address, "server.port", server.port()}
}

// replaceKeys returns attributes with some keys replaced. An empty replacement removes the attribute.
func replaceKeys(attributes telemetry.Attributes, replacements map[string]string) telemetry.Attributes {
	if len(replacements) == 0 {
		return attributes
	}

	var replaced telemetry.Attributes

	for pair := range slices.Chunk(attributes, 2) {
		switch key, ok := replacements[fmt.Sprint(pair[0])]; {
		case !ok:
			replaced = append(replaced, pair...)
		case key != "":
			replaced = append(replaced, key, pair[1])
		}
	}
	return replaced
}

// traceQuery records a query that has just ended.
func (t *task) traceQuery(q query) {
	p, d := t.process, t.process.dialect
	if p.sender == nil {
		return
	}

	if !q.pool.opener.IsValid() {
		q.pool.opener = t.parent
	}

	start := q.acquired
	isAcquired := q.failure == nil || q.failure.reason != poolTimeout

	switch {
	case d.Queries == dialect.ConnectionSpans:
		t.traceConnection(q)
		return
	case d.PoolWait == dialect.InQuery:
		start = q.asked
	case d.PoolWait == dialect.OwnSpan:
		t.tracePoolWait(q)

		if !q.isSent {
			return
		}
	case !isAcquired, !q.isSent && d.HidesLogin:
		return
	case d.PoolWait == dialect.OtherTrace && q.acquired > q.asked:
		t.parent = q.pool.opener
	}

	t.traceStatement(q, start)
}

// tracePoolWait records the span in which a connection is acquired. It has the error of a failed login.
func (t *task) tracePoolWait(q query) {
	name := "pool.acquire"
	if t.process.dialect.Language == dialect.Node {
		name = "pg-pool.connect"
	}

	span := t.process.sender.Start(t.parent, telemetry.Client, name, q.asked, serverAttributes(q.server, scenario.SystemOf(q.server.name)))
	if q.isSent {
		span.End(q.acquired)
		return
	}

	t.end(span, q.failure)
}

func (t *task) traceStatement(q query, start time.Duration) {
	system := scenario.SystemOf(q.server.name)
	operation, text := t.statement(q.server)

	name := operation + " " + t.request.route.Topic()
	attributes := append(serverAttributes(q.server, system), "db.query.text", text)

	if system == "mongodb" {
		attributes = append(attributes, "db.collection.name", t.request.route.Topic())
	}

	switch t.process.dialect.Queries {
	case dialect.SpanEvents:
		t.span.AddEvent(t.loop.Now(), "query", telemetry.Attributes{"Query", text, "Took", (t.loop.Now() - start).String()})
	case dialect.NestedSpans:
		builder := append(serverAttributes(q.server, system+"2"), "db.collection.name", t.request.route.Topic(), "db.query.text", text)
		outer := t.process.sender.Start(t.parent, telemetry.Client, name, start, builder)

		t.parent = outer.Context()
		t.record(telemetry.Client, operation, start, attributes, q.failure)
		t.end(outer, q.failure)
	case dialect.PreparedSpans:
		t.tracePrepared(q, start, attributes)
	default:
		attributes = append(attributes, "db.operation.name", operation)
		t.record(telemetry.Client, name, start, replaceKeys(attributes, t.process.dialect.DatabaseKeys), q.failure)
	}
}

// tracePrepared records the spans of database/sql with a driver that has no fast path for arguments.
func (t *task) tracePrepared(q query, start time.Duration, attributes telemetry.Attributes) {
	const skipped = "driver: skip fast-path; continue as if unimplemented"

	if !q.isSent {
		t.record(telemetry.Client, "sql.connector.connect", start, serverAttributes(q.server, scenario.SystemOf(q.server.name)), q.failure)
		return
	}

	fastPath := t.process.sender.Start(t.parent, telemetry.Client, "sql.conn.query", start, attributes)
	fastPath.AddEvent(start, "exception", exception{name: "*errors.errorString", message: skipped}.attributes())
	fastPath.Fail(skipped)
	fastPath.End(start)

	prepared := min(start+scenario.Seconds(q.server.initial[scenario.Latency]), t.loop.Now())
	t.process.sender.Start(t.parent, telemetry.Client, "sql.conn.prepare", start, attributes).End(prepared)

	if q.failure != nil && q.failure.reason != lockTimeout {
		t.record(telemetry.Client, "sql.stmt.query", prepared, attributes, q.failure)
		return
	}

	t.record(telemetry.Client, "sql.stmt.query", prepared, attributes, nil)
	t.record(telemetry.Client, "sql.rows", t.loop.Now(), serverAttributes(q.server, scenario.SystemOf(q.server.name)), q.failure)
}

// traceCommand records a lookup in a cache that has just ended.
func (t *task) traceCommand(server *instance, start time.Duration, f *failure) {
	if t.process.dialect.Schema == dialect.Micrometer {
		t.traceLettuce(server, start, f)
		return
	}

	attributes := append(serverAttributes(server, "redis"), "db.operation.name", "get", "db.query.text", fmt.Sprintf("get %s:%d", t.request.route.Topic(), t.seed%1000))
	t.record(telemetry.Client, "get", start, replaceKeys(attributes, t.process.dialect.DatabaseKeys), f)
}

package spanclass

import (
	"github.com/triflow/triflow/pkg/otlp"
)

// IsConnect reports whether the kind and name alone identify a span as a wait for a connection.
// The conventions have no attribute for this, so it matches the names that libraries use. Classify
// also recognizes ambiguous names such as "connect".
func IsConnect(kind uint8, name []byte) bool {
	if kind == otlp.KindServer || kind > otlp.KindClient {
		return false
	}

	switch string(name) {
	case "pg-pool.connect", "pg.connect", "tcp.connect", "tls.connect", "ipc.connect", "dns.lookup",
		"generic-pool.acquire", "redis-connect", // Node.js
		"sql.connector.connect", "db.Connect", "pool.acquire", "redis.dial",
		"http.getconn", "http.dns", "http.connect", "http.tls", // Go
		"SSL handshake": // Netty
		return true
	case "CONNECT", "RESOLVE": // Netty; a client span may be the HTTP method
		return kind != otlp.KindClient
	}
	return hasSuffix(name, "DataSource.getConnection") || // JDBC; the rest is .NET
		hasPrefix(name, "HTTP wait_for_connection") || hasPrefix(name, "HTTP connection_setup") ||
		hasPrefix(name, "DNS lookup") || hasPrefix(name, "socket connect") || hasPrefix(name, "TLS client handshake")
}

// isGenericConnect matches the connection spans of SQLAlchemy, ioredis, pgx, Lettuce and Npgsql.
func isGenericConnect(name []byte) bool {
	return string(name) == "connect" || string(name) == "CONNECT" || hasPrefix(name, "CONNECT ")
}

// isCallPhase matches client spans of otelsql and otelhttptrace that accompany the span of a call. A failed phase
// before or after a query is a call itself, because no other span has its error.
func isCallPhase(name []byte, outcome Outcome) bool {
	switch string(name) {
	case "sql.rows", "sql.conn.prepare":
		return outcome == OK
	case "sql.conn.reset_session", "http.headers", "http.send", "http.receive":
		return true
	}
	return false
}

// hasPrefix and hasSuffix compile to inline comparisons with a constant, unlike those of package bytes.
func hasPrefix(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == prefix
}

func hasSuffix(b []byte, suffix string) bool {
	return len(b) >= len(suffix) && string(b[len(b)-len(suffix):]) == suffix
}

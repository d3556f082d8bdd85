package model

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// reason is why a call or a request did not succeed.
type reason int

const (
	// answered is a response with a status.
	answered reason = iota
	refused
	reset
	timedOut
	// canceled means that the caller's own caller gave up.
	canceled
	unresolved
	untrusted
	breakerOpen

	bug
	poolTimeout
	loginDenied
	missingColumn
	lockTimeout
)

// failure is an error as a caller sees it.
type failure struct {
	reason reason
	// peer is nil if the process failed by itself.
	peer   *instance
	status int
}

// isRejection reports whether f is an ordinary answer to an invalid request.
func (f *failure) isRejection() bool { return f != nil && f.status == http.StatusNotFound }

// isFault reports whether f is neither success nor a rejection.
func (f *failure) isFault() bool { return f != nil && !f.isRejection() }

func (f *failure) isRetryable() bool {
	if f == nil {
		return false
	}

	isTransient := f.status >= http.StatusInternalServerError || f.status == http.StatusTooManyRequests
	return isTransient || f.reason == refused || f.reason == reset || f.reason == timedOut
}

// exception is the type and the message of an error. They may have the placeholders {host}, {address} and {status}.
type exception struct{ name, message string }

// exception returns f as a program in some language reports it.
func (f *failure) exception(language dialect.Language) exception {
	e, ok := runtimeExceptions[language][f.reason]
	if !ok {
		e = exception{name: runtimeExceptions[language][answered].name, message: "circuit breaker is open for {host}"}
	}

	if f.peer == nil {
		if f.isRejection() {
			e.message = "Not Found"
		}
		return e
	}

	if message, ok := databaseErrors[scenario.ProductOf(f.peer.name)][f.reason]; ok {
		e.message = message
	}

	if f.reason == answered && f.peer.dialect.IsGRPC {
		e.message = "rpc error: code = " + rpcCode(f)
	}

	address := f.peer.ip() + ":" + strconv.Itoa(f.peer.port())
	e.message = strings.NewReplacer("{host}", f.peer.name, "{address}", address, "{status}", strconv.Itoa(f.status)).Replace(e.message)

	return e
}

// runtimeExceptions is constant.
var runtimeExceptions = map[dialect.Language]map[reason]exception{
	dialect.Go: {
		answered:    {"*errors.errorString", "unexpected status {status} from {host}"},
		refused:     {"*net.OpError", "dial tcp {address}: connect: connection refused"},
		reset:       {"*net.OpError", "read tcp {address}: read: connection reset by peer"},
		timedOut:    {"context.deadlineExceededError", "context deadline exceeded"},
		canceled:    {"*errors.errorString", "context canceled"},
		unresolved:  {"*net.DNSError", "dial tcp: lookup {host} on 10.96.0.10:53: server misbehaving"},
		untrusted:   {"*tls.CertificateVerificationError", "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"},
		bug:         {"*errors.errorString", "invoice has no currency"},
		poolTimeout: {"context.deadlineExceededError", "context deadline exceeded"},
	},
	dialect.Node: {
		answered:    {"Error", "Request failed with status code {status}"},
		refused:     {"ECONNREFUSED", "connect ECONNREFUSED {address}"},
		reset:       {"ECONNRESET", "socket hang up"},
		timedOut:    {"TimeoutError", "The operation was aborted due to timeout"},
		canceled:    {"AbortError", "This operation was aborted"},
		unresolved:  {"EAI_AGAIN", "getaddrinfo EAI_AGAIN {host}"},
		untrusted:   {"CERT_HAS_EXPIRED", "certificate has expired"},
		bug:         {"TypeError", "Cannot read properties of undefined (reading 'currency')"},
		poolTimeout: {"Error", "timeout exceeded when trying to connect"},
	},
	dialect.Java: {
		answered:    {"java.io.IOException", "Server returned HTTP response code: {status}"},
		refused:     {"java.net.ConnectException", "Connection refused: {host}/{address}"},
		reset:       {"java.net.SocketException", "Connection reset"},
		timedOut:    {"java.net.http.HttpTimeoutException", "request timed out"},
		canceled:    {"java.lang.InterruptedException", "interrupted"},
		unresolved:  {"java.net.UnknownHostException", "{host}: Temporary failure in name resolution"},
		untrusted:   {"javax.net.ssl.SSLHandshakeException", "PKIX path validation failed: validity check failed"},
		bug:         {"java.lang.NullPointerException", `Cannot invoke "Currency.getCode()" because "currency" is null`},
		poolTimeout: {"java.sql.SQLTransientConnectionException", "HikariPool-1 - Connection is not available, request timed out after 30000ms"},
	},
	dialect.Python: {
		answered:    {"httpx.HTTPStatusError", "Error '{status}' for url 'http://{host}/'"},
		refused:     {"ConnectionRefusedError", "[Errno 111] Connection refused"},
		reset:       {"ConnectionResetError", "[Errno 104] Connection reset by peer"},
		timedOut:    {"TimeoutError", "timed out"},
		canceled:    {"asyncio.CancelledError", "canceled"},
		unresolved:  {"socket.gaierror", "[Errno -3] Temporary failure in name resolution"},
		untrusted:   {"ssl.SSLCertVerificationError", "[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: certificate has expired"},
		bug:         {"KeyError", "'currency'"},
		poolTimeout: {"sqlalchemy.exc.TimeoutError", "QueuePool limit of size 10 overflow 0 reached, connection timed out, timeout 30.00"},
	},
}

// databaseErrors has the messages of each product. It is constant.
var databaseErrors = map[string]map[reason]string{
	"postgres": {
		loginDenied:   `password authentication failed for user "app"`,
		missingColumn: `column "venue" does not exist`,
		lockTimeout:   "canceling statement due to lock timeout",
	},
	"mysql": {
		loginDenied:   "Access denied for user 'app'@'%' (using password: YES)",
		missingColumn: "Unknown column 'venue' in 'SELECT'",
		lockTimeout:   "Lock wait timeout exceeded; try restarting transaction",
	},
	"mongo": {
		loginDenied:   "Authentication failed.",
		missingColumn: "unknown top level operator: $venue",
		lockTimeout:   "operation exceeded time limit",
	},
}

func (i *instance) ip() string { return scenario.IPOf(i.name, i.index) }

func (c *component) port() int {
	if c.kind == scenario.ThirdParty {
		return 443
	}

	switch scenario.ProductOf(c.name) {
	case "postgres", "river":
		return 5432
	case "temporal":
		return 7233
	case "mysql":
		return 3306
	case "mongo":
		return 27017
	case "redis", "bullmq", "celery":
		return 6379
	case "kafka":
		return 9092
	case "rabbitmq":
		return 5672
	}
	return 8080
}

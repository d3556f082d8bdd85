package spanclass

import "github.com/triflow/triflow/pkg/otlp"

// attributes holds the values that classification needs. Absent numbers are 0.
type attributes struct {
	peerService, address, socketAddress, url      []byte
	dbSystem, dbNamespace, dbOperation, statement []byte
	broker, destination, template, operation      []byte
	httpMethod, route, path, query, userAgent     []byte
	rpcMethod, rpcStatus, dbStatus, errorType     []byte

	port, socketPort, httpStatus, grpcStatus, errorCode int

	rpc, temporary, stream bool
}

// add records one attribute. A current key takes precedence over its deprecated forms.
func (a *attributes) add(key []byte, v otlp.Value) {
	switch string(key) {
	case "service.peer.name":
		set(&a.peerService, v)
	case "peer.service":
		setDefault(&a.peerService, v)
	case "server.address":
		set(&a.address, v)
	case "net.peer.name", "peer.hostname":
		setDefault(&a.address, v)
	case "network.peer.address", "net.sock.peer.addr", "net.peer.ip":
		setDefault(&a.socketAddress, v)
	case "server.port":
		a.port = number(v)
	case "net.peer.port", "peer.port":
		if a.port == 0 {
			a.port = number(v)
		}
	case "network.peer.port", "net.sock.peer.port":
		a.socketPort = number(v)
	case "url.full":
		set(&a.url, v)
	case "http.url":
		setDefault(&a.url, v)
	case "http.request.method", "http.method":
		set(&a.httpMethod, v)
	case "http.route":
		set(&a.route, v)
	case "url.path", "http.target":
		setDefault(&a.path, v)
	case "url.query":
		set(&a.query, v)
	case "user_agent.original", "http.user_agent", "user_agent":
		set(&a.userAgent, v)
	case "http.response.header.content-type", "http.response.header.content_type", "http.request.header.accept",
		"http.request.header.upgrade", "network.protocol.name", "net.protocol.name", "graphql.operation.type":
		a.stream = a.stream || isStreamValue(v)
	case "http.response.status_code", "http.status_code":
		a.httpStatus = max(a.httpStatus, number(v))
	case "error.type":
		a.errorCode = number(v)
		set(&a.errorType, v)
	case "rpc.method":
		a.rpc = true
		set(&a.rpcMethod, v)
	case "rpc.system", "rpc.system.name":
		a.rpc = true
	case "rpc.grpc.status_code":
		a.grpcStatus, a.rpc = number(v), true
	case "rpc.response.status_code", "rpc.connect_rpc.error_code", "response_code": // the last is from grpc-opentracing
		set(&a.rpcStatus, v)
	case "db.system.name":
		set(&a.dbSystem, v)
	case "db.system":
		setDefault(&a.dbSystem, v)
	case "db.response.status_code":
		set(&a.dbStatus, v)
	case "db.namespace":
		set(&a.dbNamespace, v)
	case "db.name":
		setDefault(&a.dbNamespace, v)
	case "db.operation.name", "db.operation":
		set(&a.dbOperation, v)
	case "db.query.text", "db.statement":
		set(&a.statement, v)
	case "messaging.system":
		set(&a.broker, v)
	case "messaging.destination.name":
		set(&a.destination, v)
	case "messaging.destination", "messaging.source.name":
		setDefault(&a.destination, v)
	case "messaging.destination.template":
		set(&a.template, v)
	case "messaging.operation.type":
		set(&a.operation, v)
	case "messaging.operation", "messaging.operation.name":
		setDefault(&a.operation, v)
	case "messaging.destination.temporary", "messaging.destination.anonymous", "messaging.temp_destination":
		a.temporary = a.temporary || isTrue(v)
	}
}

// isRequest reports whether the span describes an HTTP or RPC request.
func (a *attributes) isRequest() bool { return a.httpMethod != nil || a.rpc }

// isStreamValue reports whether v, or the first element of a header, names a streaming protocol.
func isStreamValue(v otlp.Value) bool {
	for first := range v.Elements {
		v = first
		break
	}

	text, _ := v.StringBytes()
	return hasPrefixFold(text, "text/event-stream") || hasPrefixFold(text, "websocket") || string(text) == "subscription"
}

// set stores v if it is a non-empty string.
func set(dst *[]byte, v otlp.Value) {
	if text, ok := v.StringBytes(); ok && len(text) > 0 {
		*dst = text
	}
}

func setDefault(dst *[]byte, v otlp.Value) {
	if *dst == nil {
		set(dst, v)
	}
}

// maxNumber is the largest port, which also exceeds every status code.
const maxNumber = 65535

// number returns a port or status code, or 0 if v is invalid. Zipkin tags are always strings.
func number(v otlp.Value) int {
	if n, ok := v.Float(); ok && n >= 0 && n <= maxNumber {
		return int(n)
	}

	text, _ := v.StringBytes()
	return parseNumber(text)
}

func parseNumber(text []byte) (n int) {
	for _, c := range text {
		n = 10*n + int(c-'0')
		if c < '0' || c > '9' || n > maxNumber {
			return 0
		}
	}
	return n
}

func isTrue(v otlp.Value) bool {
	if b, ok := v.Bool(); ok {
		return b
	}

	text, _ := v.StringBytes()
	return string(text) == "true"
}

package spanclass

import (
	"bytes"
	"slices"
	"time"
)

// Purpose distinguishes ordinary work from spans whose errors or duration say nothing about it.
type Purpose uint8

const (
	// Work is a user request, a job, or a part of one.
	Work Purpose = iota
	// Probe is a health check, an uptime check or a metrics scrape.
	Probe
	// Wait is a call to a database or broker that blocks until data is available.
	Wait
	// Stream is a stream, a subscription or a long poll between services.
	Stream
	// Export is a request that sends or receives telemetry.
	Export
	// Handshake is a command for an optional feature that the server does not have.
	Handshake
	// EmptyRead is an HTTP GET call that returned no content after MinPollTimeout or more. It is a long
	// poll unless a request waits for it.
	EmptyRead
)

func (p Purpose) waits() bool { return p == Wait || p == Stream }

// minStreamDuration is the duration from which weak evidence, such as a name, identifies a stream.
const minStreamDuration = uint64(time.Second)

// minStreamLifetime separates the deadlines that renew a stream, such as flagd's 10 minutes, from timeouts.
const minStreamLifetime = uint64(time.Minute)

func (a *attributes) purpose(c *Class, name []byte, duration uint64) Purpose {
	long := duration >= minStreamDuration
	switch {
	case c.Role == Connect, c.Role == Internal:
		return Work
	case c.Peer.Kind == Database:
		return a.commandPurpose(name)
	case c.Role == Poll, c.Operation == Receive && long: // some receive spans cover the processing
		return Wait
	}

	path, query := a.target()
	method := lastElement(name)
	switch {
	case a.isProbe(name, path):
		return Probe
	case c.Peer.Kind != Queue && a.isExport(name, path, c.Peer.Port):
		return Export
	case known.PollMethods.contains(method), known.PollMethods.contains(lastElement(a.rpcMethod)):
		return Wait
	case c.Peer.Kind == Queue: // the name contains that of a destination
		return Work
	case a.stream, a.httpStatus == 101, known.StreamMethods.contains(method), len(query) > 0 && isBlockingQuery(query):
		return Stream
	case long && a.isRead():
		if isStreamName(method) || isStreamName(lastElement(bytes.TrimRight(path, "/"))) {
			return Stream
		}
	}

	isEmptyRead := string(a.httpMethod) == "GET" && a.httpStatus == 204
	if isEmptyRead && c.Role == Call && duration >= MinPollTimeout {
		return EmptyRead
	}
	return Work
}

func (a *attributes) commandPurpose(name []byte) Purpose {
	for _, text := range [...][]byte{a.dbOperation, a.statement, name} {
		command := before(text, ' ')
		switch {
		case known.BlockingCommands.contains(command):
			return Wait
		case known.StreamReadCommands.contains(command):
			// A sanitized statement has no keywords. Consumers of a stream usually block.
			if containsAny(a.statement, "block") || !containsAny(a.statement, "streams") {
				return Wait
			}
		case string(command) == "getMore" && containsAny(a.statement, "maxtimems"): // a MongoDB change stream
			return Wait
		}
	}
	return Work
}

// isRefusedHandshake reports whether a database span failed because the server lacks an optional feature.
func (a *attributes) isRefusedHandshake(name, message []byte) bool {
	for _, text := range [...][]byte{a.dbOperation, a.statement, name} {
		if known.HandshakeCommands.contains(before(text, ' ')) {
			return containsAny(message, known.UnsupportedPhrases...)
		}
	}
	return false
}

func (a *attributes) isExport(name, path []byte, port uint16) bool {
	if a.rpc {
		return IsExport(name, 0) || IsExport(a.rpcMethod, 0)
	}
	return string(a.httpMethod) == "POST" && IsExport(path, int(port))
}

// IsExport reports whether a URL path, or the name of a gRPC service or method, belongs to a telemetry
// protocol. The port decides only if target is empty.
func IsExport(target []byte, port int) bool {
	if len(target) == 0 {
		return slices.Contains(known.ExportPorts, port)
	}

	for _, ending := range known.ExportPaths {
		if hasSuffix(target, ending) {
			return true
		}
	}

	// Instrumentations begin the name of a span with "/", "grpc." or "Sent.".
	for _, prefix := range [...]string{"/", "grpc.", "Sent."} {
		if hasPrefix(target, prefix) {
			target = target[len(prefix):]
		}
	}

	for _, service := range known.ExportServices {
		if hasPrefix(target, service) {
			return true
		}
	}
	return false
}

// target returns the route, or else the path, and the query of an HTTP request.
func (a *attributes) target() (path, query []byte) {
	path = a.path
	if path == nil {
		_, path = splitURL(a.url)
	}

	path, query, _ = bytes.Cut(path, []byte("?"))
	if a.query != nil {
		query = a.query
	}
	if a.route != nil && bytes.IndexByte(a.route, '*') < 0 {
		path = a.route
	}
	return path, query
}

// isRead reports whether the span has no HTTP method that changes data.
func (a *attributes) isRead() bool {
	isSafeMethod := string(a.httpMethod) == "GET" || string(a.httpMethod) == "HEAD"
	return a.httpMethod == nil || a.rpc || isSafeMethod
}

func (a *attributes) isProbe(name, path []byte) bool {
	product := before(before(a.userAgent, '/'), ' ')
	if string(product) == "Mozilla" { // a site may have a page named /health or /live
		return containsAny(a.userAgent, known.BrowserLikeProbes...)
	}

	if path == nil {
		path = name[bytes.LastIndexByte(name, ' ')+1:]
	}

	path = bytes.Trim(path, "/")

	isProbeClient := known.ProbeProducts.contains(product) || hasPrefix(a.userAgent, "Envoy/HC")
	if isProbeClient || bytes.Contains(path, []byte("grpc.health.v1.")) {
		return true
	}
	if !a.isRead() {
		return false
	}
	return known.ProbePaths.contains(path) || known.ProbePathEndings.contains(lastElement(path)) || hasPrefix(path, "actuator/health/")
}

func isBlockingQuery(query []byte) bool {
	for parameter := range bytes.SplitSeq(query, []byte("&")) {
		key, value, _ := bytes.Cut(parameter, []byte("="))
		if known.BlockingParameters.contains(parameter) {
			return true
		}

		isPositive := len(value) > 0 && '1' <= value[0] && value[0] <= '9'
		if isPositive && known.WaitParameters.contains(key) {
			return true
		}
	}

	return false
}

// isStreamName reports whether name is one of known.StreamWords, or starts with one in camel case.
func isStreamName(name []byte) bool {
	for i := 1; i < len(name); i++ {
		if isUpper(name[i]) && known.StreamWords.contains(name[:i]) {
			return true
		}
	}
	return known.StreamWords.contains(name)
}

// lastElement returns the method of an RPC name, or the last segment of a path.
func lastElement(name []byte) []byte {
	start := len(name)
	for start > 0 && name[start-1] != '/' && name[start-1] != '.' {
		start--
	}
	return name[start:]
}

// before returns text up to the first separator, if any.
func before(text []byte, separator byte) []byte {
	if end := bytes.IndexByte(text, separator); end >= 0 {
		return text[:end]
	}
	return text
}

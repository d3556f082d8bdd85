package spanclass

import "github.com/triflow/triflow/pkg/otlp"

// MayLackResponse is a fast prefilter for the outcome NoResponse. False positives of the key filter
// make it miss about 1% of operations, so code that counts errors must call Classify.
func MayLackResponse(keys *otlp.KeyFilter) bool {
	if *keys == (otlp.KeyFilter{}) { // not built
		return true
	}
	return (keys.MayContain("http.request.method") || keys.MayContain("http.method")) &&
		!keys.MayContain("http.response.status_code") && !keys.MayContain("http.status_code")
}

// outcome refines the outcome that the status of a client span implies.
func (a *attributes) outcome(status Outcome) Outcome {
	switch {
	case a.grpcStatus != 0:
		return grpcOutcome(a.grpcStatus, status)
	case a.rpcStatus != nil:
		return grpcOutcome(grpcCode(a.rpcStatus), status)
	case a.httpStatus != 0:
		return httpOutcome(a.httpStatus, status)
	case a.errorCode/100 == 4 && a.dbSystem == nil && a.broker == nil: // error.type holds the HTTP status
		return httpOutcome(a.errorCode, status)
	case a.expectsHTTPStatus():
		return NoResponse
	}
	return status
}

// expectsHTTPStatus reports whether the span would have a status code had a response arrived. A
// span with only a method or only a target does not follow the conventions, and clients of
// protocols on top of HTTP, such as Elasticsearch, need not record the code.
func (a *attributes) expectsHTTPStatus() bool {
	return a.httpMethod && (a.url != nil || a.address != nil) && !a.rpcMethod && a.dbSystem == nil && a.broker == nil
}

func httpOutcome(code int, status Outcome) Outcome {
	switch {
	case code >= 500:
		return Error
	case code < 400, code == 408, code == 429, code == 499: // timeouts and throttling can be the callee's fault
		return status
	}
	return CallerError
}

// grpcCodes is indexed by gRPC status code. OK means that the span status decides.
var grpcCodes = [...]struct {
	name    string
	outcome Outcome
}{
	{"OK", OK},
	{"CANCELLED", OK},
	{"UNKNOWN", Error},
	{"INVALID_ARGUMENT", CallerError},
	{"DEADLINE_EXCEEDED", Error},
	{"NOT_FOUND", CallerError},
	{"ALREADY_EXISTS", CallerError},
	{"PERMISSION_DENIED", CallerError},
	{"RESOURCE_EXHAUSTED", OK},
	{"FAILED_PRECONDITION", CallerError},
	{"ABORTED", CallerError},
	{"OUT_OF_RANGE", CallerError},
	{"UNIMPLEMENTED", Error},
	{"INTERNAL", Error},
	{"UNAVAILABLE", Error},
	{"DATA_LOSS", Error},
	{"UNAUTHENTICATED", CallerError},
}

func grpcOutcome(code int, status Outcome) Outcome {
	if code < len(grpcCodes) && grpcCodes[code].outcome != OK {
		return grpcCodes[code].outcome
	}
	return status
}

// grpcCode returns the code with the given name, or 0 if there is none.
func grpcCode(name []byte) int {
	for code := range grpcCodes {
		if grpcCodes[code].name == string(name) {
			return code
		}
	}
	return 0
}

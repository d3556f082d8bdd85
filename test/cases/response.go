package cases

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	tracecollector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	rpcstatus "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// partialSuccess is OTLP's partial_success, whose field numbers are the same for all signals.
type partialSuccess struct {
	set      bool
	rejected int
	message  string
}

func (r response) isJSON() bool { return r.header.Get("Content-Type") == "application/json" }

func (r response) ok() bool {
	if r.grpc != nil {
		return r.grpc.Code() == codes.OK
	}
	return r.http == http.StatusOK
}

// partial decodes the partial_success of a successful response. It is unset for errors.
func (r response) partial() (partialSuccess, error) {
	if !r.ok() {
		return partialSuccess{}, nil
	}
	if r.isJSON() {
		var m struct {
			PartialSuccess *struct {
				RejectedSpans, RejectedLogRecords, RejectedDataPoints json.Number
				ErrorMessage                                          string
			}
		}
		if err := json.Unmarshal(r.body, &m); err != nil || m.PartialSuccess == nil {
			return partialSuccess{}, err
		}

		s := m.PartialSuccess
		rejected := number(string(s.RejectedSpans)) + number(string(s.RejectedLogRecords)) + number(string(s.RejectedDataPoints))
		return partialSuccess{true, rejected, s.ErrorMessage}, nil
	}
	var m tracecollector.ExportTraceServiceResponse
	if err := proto.Unmarshal(r.body, &m); err != nil || m.PartialSuccess == nil {
		return partialSuccess{}, err
	}
	return partialSuccess{true, int(m.PartialSuccess.GetRejectedSpans()), m.PartialSuccess.GetErrorMessage()}, nil
}

// status decodes the google.rpc.Status of an error response.
func (r response) status() (*status.Status, error) {
	if r.grpc != nil {
		return r.grpc, nil
	}
	var s rpcstatus.Status
	unmarshal := proto.Unmarshal
	if r.isJSON() {
		unmarshal = protojson.Unmarshal
	}
	if err := unmarshal(r.body, &s); err != nil {
		return nil, fmt.Errorf("body %q: want a google.rpc.Status: %w", r.body, err)
	}
	return status.FromProto(&s), nil
}

// message returns the error or partial success message, including field violations.
func (r response) message() string {
	if r.ok() {
		p, _ := r.partial() // an undecodable body has no message
		return p.message
	}

	s, err := r.status()
	if err != nil {
		return ""
	}

	text := s.Message()
	for _, d := range s.Details() {
		if bad, ok := d.(*errdetails.BadRequest); ok {
			for _, v := range bad.GetFieldViolations() {
				text += " " + v.GetField() + ": " + v.GetDescription()
			}
		}
	}
	return text
}

// hasRetryDelay reports whether the response has Retry-After or RetryInfo.
func (r response) hasRetryDelay() bool {
	if r.grpc == nil {
		return r.header.Get("Retry-After") != ""
	}

	for _, d := range r.grpc.Details() {
		if _, ok := d.(*errdetails.RetryInfo); ok {
			return true
		}
	}
	return false
}

// retryable reports whether OTLP allows the client to retry.
func (r response) retryable() bool {
	if r.grpc == nil {
		switch r.http {
		case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return true
		}
		return false
	}

	switch r.grpc.Code() {
	case codes.Canceled, codes.DeadlineExceeded, codes.Aborted, codes.OutOfRange, codes.Unavailable, codes.DataLoss:
		return true
	case codes.ResourceExhausted:
		return r.hasRetryDelay()
	}
	return false
}

// mentions checks that the message contains all words, ignoring case.
func (r response) mentions(words any) error {
	list, ok := words.([]any)
	if !ok {
		list = []any{words}
	}

	message := r.message()
	for _, key := range list {
		if !strings.Contains(strings.ToLower(message), strings.ToLower(fmt.Sprint(key))) {
			return fmt.Errorf("message %q does not contain %q", message, key)
		}
	}
	return nil
}

// checkBodyFormat checks the encoding of an error body.
func (r response) checkBodyFormat(want string) error {
	isJSON := strings.HasSuffix(want, "as JSON")
	if want != "google.rpc.Status as JSON" && want != "google.rpc.Status as protobuf" {
		return unknown("response_body " + want)
	}
	if isJSON != r.isJSON() {
		return fmt.Errorf("content-type %q, want %s", r.header.Get("Content-Type"), want)
	}

	s, err := r.status()
	if err == nil && s.Message() == "" {
		err = fmt.Errorf("body %q: empty message, want %s", r.body, want)
	}
	return err
}

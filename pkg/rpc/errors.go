package rpc

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"
)

// Violations collects the validation errors of a request. The zero value is ready to use.
type Violations []*errdetails.BadRequest_FieldViolation

// Add records a violation with a field path and a description such as "must be 8 bytes, got 7".
func (v *Violations) Add(field, description string) {
	*v = append(*v, &errdetails.BadRequest_FieldViolation{Field: field, Description: description})
}

// Check records err as a violation of field unless it is nil.
func (v *Violations) Check(field string, err error) {
	if err != nil {
		v.Add(field, err.Error())
	}
}

// Err returns an InvalidArgument error with a google.rpc.BadRequest detail, or nil if v is empty.
func (v Violations) Err() error {
	if len(v) == 0 {
		return nil
	}

	messages := make([]string, len(v))
	for i, f := range v {
		messages[i] = f.GetField() + ": " + f.GetDescription()
	}
	return withDetail(status.New(codes.InvalidArgument, strings.Join(messages, "; ")), &errdetails.BadRequest{FieldViolations: v})
}

// InvalidArgument returns the error for a single invalid field.
func InvalidArgument(field, description string) error {
	var v Violations
	v.Add(field, description)
	return v.Err()
}

// NotFound returns the error for a missing resource.
func NotFound(kind, id string) error {
	return status.Error(codes.NotFound, fmt.Sprintf("%s %q not found", kind, id))
}

// Unavailable returns an Unavailable error with a retry delay.
func Unavailable(after time.Duration, message string) error {
	return RetryableError(codes.Unavailable, after, message)
}

// RetryableError returns an error with the given code and a google.rpc.RetryInfo detail.
func RetryableError(code codes.Code, after time.Duration, message string) error {
	return withDetail(status.New(code, message), &errdetails.RetryInfo{RetryDelay: durationpb.New(after)})
}

func withDetail(s *status.Status, detail protoadapt.MessageV1) error {
	if d, err := s.WithDetails(detail); err == nil {
		return d.Err()
	}
	return s.Err()
}

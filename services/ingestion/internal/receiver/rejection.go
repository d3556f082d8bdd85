package receiver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// defaultRetryDelay applies when there is no better estimate.
const defaultRetryDelay = time.Second

// rejectionClass pairs the reason shown in the ledger and metrics with its status codes.
type rejectionClass struct {
	reason string
	grpc   codes.Code
	http   int
}

// Classes with HTTP status 429 or 503 are retryable.
var (
	malformed       = rejectionClass{"malformed", codes.InvalidArgument, http.StatusBadRequest}
	badFraming      = rejectionClass{"malformed", codes.Internal, http.StatusBadRequest}
	tooLarge        = rejectionClass{"too_large", codes.ResourceExhausted, http.StatusRequestEntityTooLarge}
	wrongPath       = rejectionClass{"unsupported", codes.NotFound, http.StatusNotFound}
	wrongMethod     = rejectionClass{"unsupported", codes.Unimplemented, http.StatusMethodNotAllowed}
	wrongType       = rejectionClass{"unsupported", codes.InvalidArgument, http.StatusUnsupportedMediaType}
	rateLimited     = rejectionClass{"rate", codes.ResourceExhausted, http.StatusTooManyRequests}
	overload        = rejectionClass{"overload", codes.Unavailable, http.StatusServiceUnavailable}
	walFull         = rejectionClass{"full", codes.Unavailable, http.StatusServiceUnavailable}
	diskFull        = rejectionClass{"disk_full", codes.Unavailable, http.StatusServiceUnavailable}
	draining        = rejectionClass{"draining", codes.Unavailable, http.StatusServiceUnavailable}
	notStored       = rejectionClass{"not_stored", codes.Unavailable, http.StatusServiceUnavailable}
	timedOut        = rejectionClass{"deadline", codes.DeadlineExceeded, http.StatusServiceUnavailable}
	internal        = rejectionClass{"internal", codes.Internal, http.StatusInternalServerError}
	canceled        = rejectionClass{"canceled", codes.Canceled, http.StatusServiceUnavailable}
	unauthenticated = rejectionClass{"unauthenticated", codes.Unauthenticated, http.StatusUnauthorized}
	authUnavailable = rejectionClass{"unauthenticated", codes.Unavailable, http.StatusServiceUnavailable}
	tenantLimit     = rejectionClass{"tenant_limit", codes.PermissionDenied, http.StatusForbidden}
	forbidden       = rejectionClass{"forbidden", codes.PermissionDenied, http.StatusForbidden}
)

// rejection is the error for a request that is rejected entirely.
type rejection struct {
	rejectionClass
	field string // path of the invalid field, if any
	text  string
	delay time.Duration // used only if retryable

	counted bool // already counted by the admission controller
}

func rejectf(k rejectionClass, format string, args ...any) *rejection {
	return &rejection{rejectionClass: k, text: fmt.Sprintf(format, args...), delay: defaultRetryDelay}
}

func (r *rejection) retryable() bool {
	return r.http == http.StatusServiceUnavailable || r.http == http.StatusTooManyRequests
}

// Error implements error.
func (r *rejection) Error() string { return r.text }

// GRPCStatus returns the status sent to the client on either transport.
func (r *rejection) GRPCStatus() *status.Status {
	switch {
	case r.field != "":
		return status.Convert(rpc.InvalidArgument(r.field, r.text))
	case r.retryable():
		return status.Convert(rpc.RetryableError(r.grpc, r.delay, r.text))
	}
	return status.New(r.grpc, r.text)
}

func authRejection(err error) *rejection {
	k := forbidden
	switch status.Code(err) {
	case codes.Unauthenticated:
		k = unauthenticated
	case codes.Unavailable:
		k = authUnavailable
	}
	return rejectf(k, "%v", err)
}

// admissionRejection converts a verdict. It returns nil if the request was admitted.
func admissionRejection(v admission.Verdict) *rejection {
	k := overload
	switch v.Reason {
	case admission.Admitted:
		return nil
	case admission.Rate:
		k = rateLimited
	case admission.Malformed:
		k = malformed
	}
	return &rejection{rejectionClass: k, text: v.String(), delay: v.Wait, counted: true}
}

func diskRejection(err error) *rejection {
	r := rejectf(diskFull, "request not stored: %v", err)
	r.delay = 5 * time.Second
	return r
}

func sizeRejection(bytes int) *rejection {
	return rejectf(tooLarge, "request is larger than %d bytes", bytes)
}

func parseRejection(err error) *rejection {
	r := rejectf(malformed, "%v", err)
	var bad *otlp.MalformedError
	if errors.As(err, &bad) {
		r.field = bad.Path
	}
	return r
}

func walRejection(err error) *rejection {
	switch {
	case errors.Is(err, queue.ErrTenantLimit):
		return rejectf(tenantLimit, "%v", err)
	case errors.Is(err, wal.ErrTooLarge):
		return rejectf(tooLarge, "%v", err)
	case errors.Is(err, wal.ErrFull):
		return rejectf(walFull, "request not stored: %v", err)
	case errors.Is(err, wal.ErrClosed):
		return rejectf(draining, "request not stored: %v", err)
	case errors.Is(err, context.Canceled):
		return rejectf(canceled, "request not stored: %v", err)
	case errors.Is(err, context.DeadlineExceeded):
		return rejectf(timedOut, "request not stored: %v", err)
	}
	return rejectf(notStored, "request not stored: %v", err)
}

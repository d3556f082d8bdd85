package handoff

import (
	"fmt"
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// FaultKind classifies a delivery fault.
type FaultKind uint8

const (
	// Unreachable means that the stream could not be opened or failed.
	Unreachable FaultKind = iota
	// Gap, Duplicate and Reordered mean that batches were missing, repeated or out of order.
	Gap
	Duplicate
	Reordered
	// Corrupt means that a payload did not match its checksum.
	Corrupt
	// Rejected means that the consumer permanently rejected a batch.
	Rejected
)

// Fault is a delivery problem detected by either side and reported by the client.
type Fault struct {
	Kind FaultKind
	// Batches is the number of affected batches, or 0 if unknown.
	Batches uint64
	// Items is the number of lost items, or 0 if unknown.
	Items   uint64
	Message string
}

// Values used in the google.rpc.ErrorInfo with which a server ends a stream.
const (
	rejectedReason  = "BATCH_REJECTED"
	gapReason       = "BATCH_GAP"
	reorderedReason = "BATCH_REORDERED"
	corruptReason   = "BATCH_CORRUPT"
	drainingReason  = "DRAINING"

	positionKey = "position"
)

func reasonError(code codes.Code, reason, format string, args ...any) error {
	return statusWithInfo(code, &errdetails.ErrorInfo{Reason: reason, Domain: "triflow"}, format, args...)
}

// rejectError permanently rejects a batch. It includes the position so that the client can skip it.
func rejectError(position uint64, reason string) error {
	return statusWithInfo(codes.InvalidArgument, &errdetails.ErrorInfo{
		Reason: rejectedReason, Domain: "triflow", Metadata: map[string]string{positionKey: strconv.FormatUint(position, 10)},
	}, "batch %d: %s", position, reason)
}

func statusWithInfo(code codes.Code, info *errdetails.ErrorInfo, format string, args ...any) error {
	st := status.New(code, fmt.Sprintf(format, args...))
	if detailed, err := st.WithDetails(info); err == nil {
		return detailed.Err()
	}
	return st.Err()
}

// errorInfo returns the ErrorInfo detail of err, or nil.
func errorInfo(err error) *errdetails.ErrorInfo {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info
		}
	}
	return nil
}

// rejectedPosition returns the position in an error created by rejectError.
func rejectedPosition(err error) (uint64, bool) {
	info := errorInfo(err)
	if status.Code(err) != codes.InvalidArgument || info.GetReason() != rejectedReason {
		return 0, false
	}

	position, err := strconv.ParseUint(info.GetMetadata()[positionKey], 10, 64)
	return position, err == nil
}

// faultOf classifies the error that ended a stream. Draining and superseded streams are not faults.
func faultOf(err error) (f Fault, isFault bool) {
	f = Fault{Message: status.Convert(err).Message()}
	switch errorInfo(err).GetReason() {
	case drainingReason:
		return Fault{}, false
	case gapReason:
		f.Kind = Gap
	case reorderedReason:
		f.Kind = Reordered
	case corruptReason:
		f.Kind, f.Batches = Corrupt, 1
	case rejectedReason:
		f.Kind, f.Batches = Rejected, 1
	}
	return f, err != nil && status.Code(err) != codes.Aborted
}

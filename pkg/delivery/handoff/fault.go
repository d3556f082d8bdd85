package handoff

import (
	"fmt"
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// FaultKind is what went wrong between a client and its receiver.
type FaultKind uint8

const (
	// Unreachable is that of a stream that could not be opened, or broke.
	Unreachable FaultKind = iota
	// Gap, Duplicate and Reordered are those of batches that the receiver missed, got twice or got out of order.
	Gap
	Duplicate
	Reordered
	// Corrupt is that of a batch whose payload has not the digest that it was sent with.
	Corrupt
	// Refused is that of a batch that the receiver will never take.
	Refused
)

// Fault is told by a client, whichever side found it.
type Fault struct {
	Kind FaultKind
	// Batches that it is about; 0 if that is not known.
	Batches uint64
	// Items that are lost with them; 0 if none is, or that is not known.
	Items uint64
	// Text tells it to a person.
	Text string
}

// The reasons that a server gives for the end of a stream, as google.rpc.ErrorInfo.
const (
	refusedReason   = "BATCH_REFUSED"
	gapReason       = "BATCH_GAP"
	reorderedReason = "BATCH_REORDERED"
	corruptReason   = "BATCH_CORRUPT"
	drainingReason  = "DRAINING"

	positionKey = "position"
)

// because is an error with a reason that a client can read.
func because(code codes.Code, reason, format string, args ...any) error {
	return explained(code, &errdetails.ErrorInfo{Reason: reason, Domain: "triflow"}, format, args...)
}

// refuse is the error for a batch that is never taken; it names the batch, so that the sender can pass it over.
func refuse(position uint64, reason string) error {
	return explained(codes.InvalidArgument, &errdetails.ErrorInfo{
		Reason: refusedReason, Domain: "triflow", Metadata: map[string]string{positionKey: strconv.FormatUint(position, 10)},
	}, "batch %d: %s", position, reason)
}

func explained(code codes.Code, info *errdetails.ErrorInfo, format string, args ...any) error {
	st := status.New(code, fmt.Sprintf(format, args...))
	if detailed, err := st.WithDetails(info); err == nil {
		return detailed.Err()
	}
	return st.Err()
}

// infoOf reads what explained wrote; nil if there is nothing.
func infoOf(err error) *errdetails.ErrorInfo {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info
		}
	}
	return nil
}

// refusedPosition tells which batch was refused for good.
func refusedPosition(err error) (uint64, bool) {
	info := infoOf(err)
	if status.Code(err) != codes.InvalidArgument || info.GetReason() != refusedReason {
		return 0, false
	}
	position, err := strconv.ParseUint(info.GetMetadata()[positionKey], 10, 64)
	return position, err == nil
}

// faultOf judges the end of a stream. A receiver that goes down in order is at no fault, nor is one that got a newer stream.
func faultOf(err error) (f Fault, is bool) {
	f = Fault{Text: status.Convert(err).Message()}
	switch infoOf(err).GetReason() {
	case drainingReason:
		return Fault{}, false
	case gapReason:
		f.Kind = Gap
	case reorderedReason:
		f.Kind = Reordered
	case corruptReason:
		f.Kind, f.Batches = Corrupt, 1
	case refusedReason:
		f.Kind, f.Batches = Refused, 1
	}
	return f, err != nil && status.Code(err) != codes.Aborted
}

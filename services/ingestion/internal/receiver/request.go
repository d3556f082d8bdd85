package receiver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

const (
	// initialBufferBytes is the first allocation for a body of unknown length.
	initialBufferBytes = 32 << 10
	// maxPreallocBytes limits the memory reserved on the strength of a declared length alone.
	maxPreallocBytes = 1 << 20
	// maxZstdWindow is the window size that RFC 8878 §3.1.1.1.2 recommends decoders support.
	maxZstdWindow = 8 << 20
)

// exportRequest is the state of one request on either transport. It is not safe for concurrent use.
type exportRequest struct {
	rcv    *Receiver
	target *signalState // nil if the path matches no signal
	ticket admission.Request
	sender
}

// sender identifies a client from its connection and headers.
type sender struct {
	tenant     string // unverified until begin; empty if unknown
	address    string // host without port
	credential string // fingerprint of the Authorization header
	userAgent  string
}

// begin authenticates and admits the request. The caller must call end, even on rejection.
func (req *exportRequest) begin(ctx context.Context, authorization string) *rejection {
	defer func() { req.target.counts.addRequest(req.tenant) }()

	claimed := req.tenant
	req.tenant = "" // unknown until authenticated
	name, err := req.rcv.deps.Auth.AuthorizeSender(ctx, authorization, claimed)
	if err != nil {
		return authRejection(err)
	}

	req.tenant = cmp.Or(name, tenant.Default)
	var v admission.Verdict
	req.ticket, v = req.rcv.deps.Admission.Begin(req.rcv.deps.Now(), req.tenant, req.target.signal)
	if v.Reason == admission.Admitted && req.rcv.deps.DiskErr != nil {
		if err := req.rcv.deps.DiskErr(); err != nil {
			return diskRejection(err)
		}
	}
	return admissionRejection(v)
}

// unverifiedTenant returns the tenant to which an unauthenticated request is attributed. If the
// tenant requires a token, that is none, because the header could be forged.
func (rcv *Receiver) unverifiedTenant(name string) string {
	if !rcv.deps.Auth.AcceptsAnonymousSender(name) {
		return ""
	}
	return cmp.Or(name, tenant.Default)
}

// reserve charges n bytes to the in-flight memory limit.
func (req *exportRequest) reserve(n int64) *rejection {
	return admissionRejection(req.ticket.Reserve(req.rcv.deps.Now(), n))
}

// end releases all reserved memory. It is idempotent.
func (req *exportRequest) end() { req.ticket.End(req.rcv.deps.Now()) }

// rejectUnparsed counts the rejection of a request whose items are unknown, and returns rej.
func (req *exportRequest) rejectUnparsed(rej *rejection) *rejection {
	u := senderstats.Unparsed{
		Tenant: validTenant(req.tenant), Address: req.address, Credential: req.credential, Agent: req.userAgent,
		Reason: rej.reason, Path: rej.field, Text: rej.text,
	}
	if req.target != nil {
		u.Signal = queue.ProtoSignal(req.target.signal)
	}
	// Count first, so that a listed sender is always reflected in the counters.
	rej = req.reject(rej, 1)
	req.rcv.deps.Senders.RecordUnparsed(req.rcv.deps.Now(), u)
	return rej
}

// rejectPanic logs a recovered panic and rejects the request that caused it.
func (req *exportRequest) rejectPanic(via transport, recovered any) *rejection {
	req.rcv.deps.Log.Error("request panicked", "network.transport", via.String(), "exception.message", fmt.Sprint(recovered), "exception.stacktrace", string(debug.Stack()))
	return req.rejectUnparsed(rejectf(internal, "internal error; see the server log"))
}

// reject counts items as rejected and returns rej. Retryable rejections refund rate limit tokens.
func (req *exportRequest) reject(rej *rejection, items int) *rejection {
	if req.target != nil {
		req.target.counts.addRejected(req.tenant, rej.reason, items)
	} else {
		req.rcv.unrouted.addRejected(req.tenant, rej.reason, items)
	}

	switch reason := reasonOf(rej.reason); {
	case rej.counted, req.tenant == "":
	case req.ticket.Tenant() == "": // not admitted, or already ended
		req.rcv.deps.Admission.Reject(req.rcv.deps.Now(), req.tenant, reason, items)
	default:
		req.ticket.Reject(reason, items)
	}
	if rej.retryable() {
		req.ticket.Refund()
	}
	return rej
}

// fingerprint returns a short hash of an Authorization header that is safe to display.
func fingerprint(authorization string) string {
	if authorization == "" {
		return ""
	}

	sum := sha256.Sum256([]byte(authorization))
	return hex.EncodeToString(sum[:4])
}

func reasonOf(name string) admission.Reason {
	r, known := admission.ParseReason(name)
	if !known {
		return admission.Malformed
	}
	return r
}

// readAll reads up to MaxBytes from src, reserving memory as the buffer grows. length is the
// declared size or negative, and op names the operation in errors. The caller must release the
// buffer, even on rejection.
func (req *exportRequest) readAll(op string, src io.Reader, length int64) (*buffer.Buffer, *rejection) {
	reserved := int64(initialBufferBytes)
	if length >= 0 {
		reserved = min(length+1, maxPreallocBytes) // the extra byte detects EOF without growing
	}
	if rej := req.reserve(reserved); rej != nil {
		return nil, rej
	}

	for b := req.rcv.deps.Buffers.Get(int(reserved)); ; {
		if int64(len(b.Bytes)) == reserved {
			growth := min(reserved, int64(req.rcv.cfg.MaxBytes)+1-reserved)
			if rej := req.reserve(growth); rej != nil {
				return b, rej
			}

			b = b.Grow(int(growth))
			reserved += growth
		}

		n, err := src.Read(b.Bytes[len(b.Bytes):reserved])
		b.Bytes = b.Bytes[:len(b.Bytes)+n]
		switch {
		case len(b.Bytes) > req.rcv.cfg.MaxBytes:
			return b, sizeRejection(req.rcv.cfg.MaxBytes)
		case errors.Is(err, io.EOF):
			return b, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return b, rejectf(timedOut, "%s: timed out", op)
		case err != nil:
			return b, rejectf(malformed, "%s: %v", op, err)
		}
	}
}

// transcode converts a JSON body to protobuf and reserves memory for the result, which can be
// larger: a one-digit number may take 8 bytes.
func (req *exportRequest) transcode(f format, signal otlp.Signal, body *buffer.Buffer) (*buffer.Buffer, []otlp.ItemError, *rejection) {
	size := int64(len(body.Bytes))
	if rej := req.reserve(size); rej != nil {
		return nil, nil, rej
	}

	out := req.rcv.deps.Buffers.Get(len(body.Bytes))
	b, marks, err := f.transcode(out.Bytes, signal, body.Bytes, req.rcv.cfg.MaxBytes)
	switch {
	case errors.Is(err, otlp.ErrTooLarge):
		return out, nil, rejectf(tooLarge, "%v", err)
	case err != nil:
		return out, nil, rejectf(malformed, "%v", err)
	}

	out.Bytes = b
	return out.Shrink(), marks, req.reserve(max(int64(cap(b))-size, 0))
}

// hostOf strips the port from an address.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

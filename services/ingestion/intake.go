package ingestion

import (
	"bytes"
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

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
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
	s      *Service
	stream *stream // nil if the path matches no signal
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
	req.stream.requests.Add(1)
	claimed := req.tenant
	req.tenant = "" // unknown until authenticated
	tenant, err := req.s.deps.Access.Sender(ctx, authorization, claimed)
	if err != nil {
		return authRejection(err)
	}
	req.tenant = cmp.Or(tenant, defaultTenant)
	var v admission.Verdict
	req.ticket, v = req.s.admission.Begin(req.s.deps.Now(), req.tenant, req.stream.signal)
	return admissionRejection(v)
}

// unverifiedTenant returns the tenant to which an unauthenticated request is attributed. With
// authentication enabled that is none, because the header could be forged.
func (s *Service) unverifiedTenant(tenant string) string {
	if s.deps.Access.Guards() {
		return ""
	}
	return cmp.Or(tenant, defaultTenant)
}

// reserve charges n bytes to the in-flight memory limit.
func (req *exportRequest) reserve(n int64) *rejection {
	return admissionRejection(req.ticket.Reserve(req.s.deps.Now(), n))
}

// end releases all reserved memory. It is idempotent.
func (req *exportRequest) end() { req.ticket.End(req.s.deps.Now()) }

// rejectUnparsed counts the rejection of a request whose items are unknown, and returns rej.
func (req *exportRequest) rejectUnparsed(rej *rejection) *rejection {
	u := senderstats.Unparsed{
		Tenant: cmp.Or(req.ticket.Tenant(), req.tenant), Address: req.address, Credential: req.credential, Agent: req.userAgent,
		Reason: rej.reason, Path: rej.field, Text: rej.text,
	}
	if req.stream != nil {
		u.Signal = signalOf(req.stream.signal)
	}
	// Count first, so that a listed sender is always reflected in the counters.
	rej = req.reject(rej, 1)
	req.s.senders.RecordUnparsed(req.s.deps.Now(), u)
	return rej
}

// rejectPanic logs a recovered panic and rejects the request that caused it.
func (req *exportRequest) rejectPanic(via transport, recovered any) *rejection {
	req.s.deps.Log.Error("request panicked", "network.transport", via.String(), "exception.message", fmt.Sprint(recovered), "exception.stacktrace", string(debug.Stack()))
	return req.rejectUnparsed(rejectf(internal, "internal error; see the server log"))
}

// reject counts items as rejected and returns rej. Retryable rejections refund rate limit tokens.
func (req *exportRequest) reject(rej *rejection, items int) *rejection {
	if req.stream != nil {
		req.stream.rejected.add(rej.reason, items)
	} else {
		req.s.unrouted.add(rej.reason, items)
	}
	switch reason := reasonOf(rej.reason); {
	case rej.counted, req.tenant == "":
	case req.ticket.Tenant() == "": // not admitted, or already ended
		req.s.admission.Reject(req.s.deps.Now(), req.tenant, reason, items)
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
func (req *exportRequest) readAll(op string, src io.Reader, length int64) (*buffer, *rejection) {
	reserved := int64(initialBufferBytes)
	if length >= 0 {
		reserved = min(length+1, maxPreallocBytes) // the extra byte detects EOF without growing
	}
	if rej := req.reserve(reserved); rej != nil {
		return nil, rej
	}
	for b := req.s.buffers.Get(int(reserved)); ; {
		if int64(len(b.Bytes)) == reserved {
			if rej := req.reserve(reserved); rej != nil {
				return b, rej
			}
			b = b.Grow(int(reserved))
			reserved *= 2
		}
		n, err := src.Read(b.Bytes[len(b.Bytes):reserved])
		b.Bytes = b.Bytes[:len(b.Bytes)+n]
		switch {
		case len(b.Bytes) > req.s.cfg.MaxBytes:
			return b, sizeRejection(req.s.cfg.MaxBytes)
		case errors.Is(err, io.EOF):
			return b, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return b, rejectf(timedOut, "%s: timed out", op)
		case err != nil:
			return b, rejectf(malformed, "%s: %v", op, err)
		}
	}
}

// decompress decodes gzip or zstd under the same limits as readAll.
func (req *exportRequest) decompress(encoding string, compressed []byte) (*buffer, *rejection) {
	if len(compressed) == 0 { // the zstd decoder accepts empty input
		return nil, rejectf(malformed, "decompress %s: %v", encoding, io.ErrUnexpectedEOF)
	}
	u := req.s.decompressors.get()
	defer req.s.decompressors.put(u)
	src := bytes.NewReader(compressed) // gzip has a fast path for *bytes.Reader
	var err error
	var out io.Reader
	if encoding == "zstd" {
		size := zstdWindowSize(compressed)
		if size > maxZstdWindow {
			return nil, rejectf(malformed, "decompress zstd: window of %d bytes exceeds the limit of %d", size, maxZstdWindow)
		}
		if rej := req.reserve(int64(size)); rej != nil {
			return nil, rej
		}
		out, err = u.zstd, u.zstd.Reset(src)
	} else {
		out, err = &u.gzip, u.gzip.Reset(src)
	}
	if err != nil {
		return nil, rejectf(malformed, "decompress %s: %v", encoding, err)
	}
	return req.readAll("decompress "+encoding, out, -1)
}

// zstdWindowSize returns the window size of the first frame.
func zstdWindowSize(compressed []byte) uint64 {
	var h zstd.Header
	if h.Decode(compressed) != nil {
		return 0 // the decoder reports the error
	}
	return h.WindowSize
}

type decompressor struct {
	gzip gzip.Reader
	zstd *zstd.Decoder
}

// decompressorPool limits concurrent decompression, and with it the memory of decoder windows.
type decompressorPool chan *decompressor

func newDecompressorPool(n int) (decompressorPool, error) {
	all := make(decompressorPool, n)
	for range n {
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		all <- &decompressor{zstd: z}
	}
	return all, nil
}

func (u decompressorPool) get() *decompressor  { return <-u }
func (u decompressorPool) put(p *decompressor) { u <- p }

// transcode converts a JSON body to protobuf and reserves memory for the result, which can be
// larger: a one-digit number may take 8 bytes.
func (req *exportRequest) transcode(f format, signal otlp.Signal, body *buffer) (*buffer, []otlp.Mark, *rejection) {
	size := int64(len(body.Bytes))
	if rej := req.reserve(size); rej != nil {
		return nil, nil, rej
	}
	out := req.s.buffers.Get(len(body.Bytes))
	b, marks, err := f.transcode(out.Bytes, signal, body.Bytes, req.s.cfg.MaxBytes)
	switch {
	case errors.Is(err, otlp.ErrTooLarge):
		return out, nil, rejectf(tooLarge, "%v", err)
	case err != nil:
		return out, nil, rejectf(malformed, "%v", err)
	}
	out.Bytes = b
	return out, marks, req.reserve(max(int64(cap(b))-size, 0))
}

// hostOf strips the port from an address.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

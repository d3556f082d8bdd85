package receiver

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

const (
	// callOverheadBytes is reserved for each call's goroutine and stream state, which also bounds the
	// number of calls that send nothing.
	callOverheadBytes = 8 << 10
	// A message times out if the next readChunkBytes do not arrive within stallTimeout.
	readChunkBytes = 16 << 10
	stallTimeout   = 10 * time.Second
)

// rawStream is the part of grpc-go's transport stream that reads bytes without decoding them.
//
// A codec only sees a message after grpc-go has buffered and decompressed all of it, so bounding
// memory with one would mean reserving MaxBytes per call and letting a few slow senders block the
// rest. These methods are exported but not part of grpc.ServerTransportStream. If an upgrade
// removes them, every gRPC test in this package fails.
type rawStream interface {
	// ReadMessageHeader fills p like io.ReadFull and replenishes the flow control window.
	ReadMessageHeader(p []byte) error
	// RecvCompress returns the grpc-encoding header.
	RecvCompress() string
}

func (rcv *Receiver) exportHandler(signal otlp.Signal) grpc.MethodHandler {
	return func(_ any, ctx context.Context, _ func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		start := time.Now()
		result, rej := rcv.exportGRPC(ctx, signal)
		rcv.metrics.record(ctx, overGRPC, signal, time.Since(start), rej)
		if rej != nil {
			return nil, rej
		}
		return result.proto(signal), nil
	}
}

func (rcv *Receiver) exportGRPC(ctx context.Context, signal otlp.Signal) (_ exportResult, rej *rejection) {
	req := rcv.newGRPCRequest(ctx, rcv.signals[signal])
	defer req.end()
	defer func() {
		if recovered := recover(); recovered != nil {
			rej = req.rejectPanic(overGRPC, recovered)
		}
	}()
	if rej = req.begin(ctx, header(ctx, "authorization")); rej == nil {
		rej = req.reserve(callOverheadBytes)
	}
	if rej != nil {
		return exportResult{}, req.rejectUnparsed(rej)
	}
	callFrom(ctx).freeSlot()

	b, encoding, rej := req.readMessage(ctx)
	if rej == nil && encoding != "" {
		compressed := b
		b, rej = req.decompress(encoding, compressed.Bytes)
		compressed.Release()
	}
	defer b.Release()
	if rej != nil {
		return exportResult{}, req.rejectUnparsed(rej)
	}
	return req.accept(ctx, signal, b, nil, otlpProtobuf)
}

func (rcv *Receiver) newGRPCRequest(ctx context.Context, target *signalState) *exportRequest {
	req := &exportRequest{rcv: rcv, target: target, sender: sender{
		tenant:     header(ctx, rcv.tenantHeader),
		credential: fingerprint(header(ctx, "authorization")),
		userAgent:  header(ctx, "user-agent"),
	}}
	if p, ok := peer.FromContext(ctx); ok {
		req.address = hostOf(p.Addr.String())
	}
	return req
}

func header(ctx context.Context, name string) string {
	if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// readMessage reads the call's only message, reserving memory before each allocation. encoding is
// empty if the message is uncompressed. The caller must release the buffer, even on rejection.
func (req *exportRequest) readMessage(ctx context.Context) (b *buffer.Buffer, encoding string, rej *rejection) {
	src := grpc.ServerTransportStreamFromContext(ctx).(rawStream)
	deadline := time.Now().Add(requestTimeout)
	timer := time.AfterFunc(stallTimeout, func() { callFrom(ctx).cancel(os.ErrDeadlineExceeded) })
	defer timer.Stop()

	size, encoding, rej := readPrefix(ctx, src, req.rcv.cfg.MaxBytes)
	if rej != nil {
		return nil, "", rej
	}

	for b = req.rcv.deps.Buffers.Get(0); len(b.Bytes) < size; {
		have := len(b.Bytes)
		n := min(size-have, max(maxPreallocBytes, have))
		if rej := req.reserve(int64(n)); rej != nil {
			return b, "", rej
		}

		b = b.Grow(n)
		b.Bytes = b.Bytes[:have+n]
		for chunk := range slices.Chunk(b.Bytes[have:], readChunkBytes) {
			timer.Reset(min(stallTimeout, time.Until(deadline)))
			if err := src.ReadMessageHeader(chunk); err != nil {
				return b, "", readRejection(ctx, err)
			}
		}
	}
	// Require the end of the stream, so that no unaccounted data can be buffered from here on.
	switch err := src.ReadMessageHeader(make([]byte, 1)); {
	case err == nil:
		return b, "", rejectf(badFraming, "more than one request message")
	case !errors.Is(err, io.EOF):
		return b, "", readRejection(ctx, err)
	}
	return b, encoding, nil
}

// readPrefix reads the compressed flag and the length that precede a gRPC message.
func readPrefix(ctx context.Context, src rawStream, maxBytes int) (size int, encoding string, rej *rejection) {
	var prefix [5]byte
	err := src.ReadMessageHeader(prefix[:])
	flag, length := prefix[0], binary.BigEndian.Uint32(prefix[1:])

	switch {
	case errors.Is(err, io.EOF):
		return 0, "", rejectf(badFraming, "no request message")
	case err != nil:
		return 0, "", readRejection(ctx, err)
	case length > uint32(maxBytes):
		return 0, "", sizeRejection(maxBytes)
	case flag == 0:
		return int(length), "", nil
	case flag == 1 && slices.Contains(encodings[:], src.RecvCompress()):
		return int(length), src.RecvCompress(), nil
	}
	return 0, "", rejectf(badFraming, "invalid compressed flag %d for grpc-encoding %q", flag, src.RecvCompress())
}

func readRejection(ctx context.Context, err error) *rejection {
	deadline, hasDeadline := ctx.Deadline()
	switch {
	case errors.Is(context.Cause(ctx), os.ErrDeadlineExceeded):
		return rejectf(overload, "read message: timed out")
	case hasDeadline && time.Until(deadline) <= 0: // grpc-go may cancel ctx before it expires
		return rejectf(timedOut, "read message: deadline exceeded")
	case ctx.Err() != nil:
		return rejectf(canceled, "read message: call canceled")
	}
	return rejectf(badFraming, "read message: %v", err)
}

package receiver

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestGRPCFramingAndCompression(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	w := ingesttest.NewRawClient(t, r.Client)
	good := ingesttest.Request(t, ingesttest.Span(1))
	bomb := ingesttest.Gzip(t, make([]byte, 64*r.cfg.MaxBytes))
	gzipped := ingesttest.Gzip(t, good)
	for _, c := range []struct {
		name, path, encoding string
		body                 []byte
		code                 codes.Code
		text                 string
	}{
		{"good", ingesttest.TraceExport, "", ingesttest.Frame(0, good), codes.OK, ""},
		{"good gzip", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, gzipped), codes.OK, ""},
		{"gzip announced but not used", ingesttest.TraceExport, "gzip", ingesttest.Frame(0, good), codes.OK, ""},
		{"invalid gzip", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, good), codes.InvalidArgument, "gzip"},
		{"empty gzip", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, nil), codes.InvalidArgument, "gzip"},
		{"truncated gzip", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, gzipped[:20]), codes.InvalidArgument, "unexpected EOF"},
		{"gzip with a wrong checksum", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, append(bytes.Clone(gzipped[:len(gzipped)-8]), make([]byte, 8)...)), codes.InvalidArgument, "checksum"},
		{"gzip of garbage", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, ingesttest.Gzip(t, []byte("hello"))), codes.InvalidArgument, "wire type"},
		{"bomb", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, bomb), codes.ResourceExhausted, "65536"},
		{"concatenated bombs", ingesttest.TraceExport, "gzip", ingesttest.Frame(1, append(bytes.Clone(bomb), bomb...)), codes.ResourceExhausted, "65536"},
		{"good zstd", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, ingesttest.Compress(t, "zstd", good)), codes.OK, ""},
		{"zstd announced but not used", ingesttest.TraceExport, "zstd", ingesttest.Frame(0, good), codes.OK, ""},
		{"invalid zstd", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, good), codes.InvalidArgument, "zstd"},
		{"empty zstd", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, nil), codes.InvalidArgument, "zstd"},
		{"truncated zstd", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, ingesttest.Compress(t, "zstd", good)[:20]), codes.InvalidArgument, "unexpected EOF"},
		{"zstd of garbage", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, ingesttest.Compress(t, "zstd", []byte("hello"))), codes.InvalidArgument, "wire type"},
		{"zstd bomb", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, ingesttest.Compress(t, "zstd", make([]byte, 64*r.cfg.MaxBytes))), codes.ResourceExhausted, "65536"},
		{"zstd window too large", ingesttest.TraceExport, "zstd", ingesttest.Frame(1, largeWindowFrame()), codes.InvalidArgument, "window"},
		{"unknown encoding", ingesttest.TraceExport, "br", ingesttest.Frame(1, good), codes.Unimplemented, "br"},
		{"compressed without encoding", ingesttest.TraceExport, "", ingesttest.Frame(1, good), codes.Internal, "compressed"},
		{"longer than the limit", ingesttest.TraceExport, "", ingesttest.Frame(0, make([]byte, r.cfg.MaxBytes+1)), codes.ResourceExhausted, "65536"},
		{"two messages", ingesttest.TraceExport, "", append(ingesttest.Frame(0, good), ingesttest.Frame(0, good)...), codes.Internal, "more than one"},
		{"invalid flag", ingesttest.TraceExport, "gzip", ingesttest.Frame(2, good), codes.Internal, "flag 2"},
		{"no message", ingesttest.TraceExport, "", nil, codes.Internal, "no request message"},
		{"truncated message", ingesttest.TraceExport, "", ingesttest.Frame(0, good)[:9], codes.Internal, "EOF"},
		{"unknown service", "/opentelemetry.proto.collector.traces.v1.Traces/Export", "", ingesttest.Frame(0, good), codes.Unimplemented, "unknown method"},
		{"unknown method", strings.Replace(ingesttest.TraceExport, "Export", "Import", 1), "", ingesttest.Frame(0, good), codes.Unimplemented, "unknown method"},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, text := w.Send(t, c.path, c.encoding, c.body)
			require.Equal(t, c.code, code, text)
			require.Contains(t, text, c.text)
			if code == codes.OK {
				<-sink.Got
			}
			r.RequireServing(t)
		})
	}
	require.Zero(t, r.deps.Admission.InFlightBytes())
}

// largeWindowFrame returns an empty zstd frame that declares a 32 MiB window (RFC 8878 §3.1.1.1.2).
func largeWindowFrame() []byte {
	return []byte{0x28, 0xb5, 0x2f, 0xfd, 0, (25 - 10) << 3, 1, 0, 0}
}

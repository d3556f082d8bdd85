package receiver

import (
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/cors"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

// httpServer returns a server for HTTP/1.1 and HTTP/2, with or without TLS.
func (rcv *Receiver) httpServer() *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler: rcv.withOriginChecks(rcv), Protocols: &protocols,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: 1000, MaxReadFrameSize: 1 << 16},
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(rcv.deps.Log.Handler(), slog.LevelDebug),
	}
}

// withOriginChecks validates the Host header unless a token is required, and rejects exports from
// web pages other than those of CORSOrigins.
func (rcv *Receiver) withOriginChecks(h http.Handler) http.Handler {
	isAllowed := func(*http.Request) bool { return false }
	if len(rcv.cfg.CORSOrigins) > 0 {
		c := cors.New(cors.Options{
			AllowedOrigins: rcv.cfg.CORSOrigins, AllowedMethods: []string{http.MethodPost}, AllowedHeaders: []string{"*"},
			ExposedHeaders: []string{"Retry-After"}, MaxAge: 7200,
		})
		h, isAllowed = c.Handler(h), c.OriginAllowed
	}

	crossOrigin := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		if rcv.deps.Auth.AcceptsAnonymousSender(tenant.Default) {
			err = rcv.deps.Guard.CheckHost(r)
		}
		if err == nil && crossOrigin.Check(r) != nil && !isAllowed(r) {
			err = fmt.Errorf("origin %.255q is not allowed; add it to --ingestion-cors-origins", r.Header.Get("Origin"))
		}
		if err != nil {
			f, _ := formatOf(r)
			writeStatus(w, f, http.StatusForbidden, status.New(codes.PermissionDenied, err.Error()))
			return
		}
		h.ServeHTTP(w, r)
	})
}

// ServeHTTP handles OTLP/HTTP and Zipkin requests.
func (rcv *Receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f, _ := formatOf(r)
	signal, known := signalForPath(r.URL.Path)
	if !known {
		req := rcv.newHTTPRequest(r, nil)
		req.tenant = rcv.unverifiedTenant(req.tenant)
		writeRejection(w, f, req.rejectUnparsed(rejectf(wrongPath, "unknown path %q: use /v1/traces, /v1/logs, /v1/metrics or %s", r.URL.Path, zipkinPath)))
		return
	}

	start := time.Now()
	out, rej := rcv.exportHTTP(r, signal)
	rcv.metrics.record(r.Context(), overHTTP, signal, time.Since(start), rej)
	if rej != nil {
		if rej.retryable() {
			rcv.discardBody(w, r)
		}
		writeRejection(w, f, rej)
		return
	}
	writeResult(w, f, signal, out)
}

func signalForPath(path string) (otlp.Signal, bool) {
	switch path {
	case "/v1/traces", zipkinPath:
		return otlp.SignalTraces, true
	case "/v1/logs":
		return otlp.SignalLogs, true
	case "/v1/metrics":
		return otlp.SignalMetrics, true
	}
	return 0, false
}

func (rcv *Receiver) newHTTPRequest(r *http.Request, target *signalState) exportRequest {
	return exportRequest{rcv: rcv, target: target, sender: sender{
		tenant: r.Header.Get(rcv.cfg.TenantHeader), address: hostOf(r.RemoteAddr),
		credential: fingerprint(r.Header.Get("Authorization")), userAgent: r.UserAgent(),
	}}
}

func (rcv *Receiver) exportHTTP(r *http.Request, signal otlp.Signal) (_ exportResult, rej *rejection) {
	req := rcv.newHTTPRequest(r, rcv.signals[signal])
	defer req.end()
	defer func() {
		if recovered := recover(); recovered != nil {
			rej = req.rejectPanic(overHTTP, recovered)
		}
	}()
	if rej := req.begin(r.Context(), r.Header.Get("Authorization")); rej != nil {
		return exportResult{}, req.rejectUnparsed(rej)
	}

	f, rej := req.checkHeaders(r)
	if rej != nil {
		return exportResult{}, req.rejectUnparsed(rej)
	}

	b, rej := req.readBody(r)
	defer func() { b.Release() }()
	if rej != nil {
		return exportResult{}, req.rejectUnparsed(rej)
	}
	var marks []otlp.ItemError
	if f != otlpProtobuf {
		var out *buffer.Buffer
		out, marks, rej = req.transcode(f, signal, b)
		b.Release()
		b = out
		if rej != nil {
			return exportResult{}, req.rejectUnparsed(rej)
		}
	}
	return req.accept(r.Context(), signal, b, marks, f)
}

// checkHeaders validates the method and headers and returns the body's format.
func (req *exportRequest) checkHeaders(r *http.Request) (format, *rejection) {
	f, known := formatOf(r)
	encoding := contentEncoding(r)
	switch {
	case r.Method != http.MethodPost:
		return f, rejectf(wrongMethod, "method must be POST, got %s", r.Method)
	case !known:
		return f, rejectf(wrongType, "content-type must be %s, got %q", f.allowedTypes(), r.Header.Get("Content-Type"))
	case encoding != "" && !slices.Contains(encodings[:], encoding):
		return f, rejectf(wrongType, "unsupported content-encoding %q (supported: %s)", encoding, strings.Join(encodings[:], ", "))
	case r.ContentLength > int64(req.rcv.cfg.MaxBytes):
		return f, sizeRejection(req.rcv.cfg.MaxBytes)
	}
	return f, nil
}

// readBody reads and decompresses the body. The caller must release the buffer, even on rejection.
func (req *exportRequest) readBody(r *http.Request) (*buffer.Buffer, *rejection) {
	b, rej := req.readAll("read body", r.Body, r.ContentLength)
	encoding := contentEncoding(r)
	if rej != nil || encoding == "" {
		return b, rej
	}
	defer b.Release()
	return req.decompress(encoding, b.Bytes)
}

// writeResult writes a success response. Zipkin responses have no body.
func writeResult(w http.ResponseWriter, f format, signal otlp.Signal, out exportResult) {
	if f == zipkinJSON {
		w.WriteHeader(http.StatusAccepted)
		return
	}

	w.Header()["Content-Type"] = []string{f.contentType()}
	if f == otlpJSON {
		_, _ = w.Write(out.json(signal))
		return
	}

	b, _ := proto.Marshal(out.proto(signal)) // cannot fail with valid UTF-8
	_, _ = w.Write(b)
}

// discardBody reads the rest of an HTTP/1 request for up to a second. Otherwise the server closes the
// connection, and a client that is still writing gets a broken pipe instead of the retry delay.
func (rcv *Receiver) discardBody(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 1 || r.Header.Get("Expect") != "" {
		return
	}

	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
	_, _ = io.CopyN(io.Discard, r.Body, int64(rcv.cfg.MaxBytes)) // the response is sent regardless
}

func writeRejection(w http.ResponseWriter, f format, r *rejection) {
	if r.retryable() {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(r.delay.Seconds()))))
	}

	switch r.http {
	case http.StatusMethodNotAllowed:
		w.Header().Set("Allow", http.MethodPost)
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", auth.Challenge)
	}
	writeStatus(w, f, r.http, r.GRPCStatus())
}

// writeStatus writes a google.rpc.Status in the format of the request.
func writeStatus(w http.ResponseWriter, f format, code int, st *status.Status) {
	marshal := proto.Marshal
	if f != otlpProtobuf {
		marshal = protojson.Marshal
	}

	b, _ := marshal(st.Proto()) // cannot fail for a status
	w.Header().Set("Content-Type", f.contentType())
	w.WriteHeader(code)
	_, _ = w.Write(b)
}

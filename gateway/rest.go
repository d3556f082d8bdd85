package gateway

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/internal/reltime"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// mountREST serves the google.api.http bindings under /api/, and the OpenAPI description.
func mountREST(mux *route.Mux, conn func(string) grpc.ClientConnInterface, version string) error {
	rest := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, &marshaler{runtime.JSONPb{
			MarshalOptions: protojson.MarshalOptions{EmitDefaultValues: true},
		}}),
		runtime.SetQueryParameterParser(strictQuery{}),
		runtime.WithForwardResponseOption(nameDownload),
		runtime.WithErrorHandler(writeError),
		runtime.WithStreamErrorHandler(func(_ context.Context, err error) *status.Status { return rpc.PublicStatus(err) }),
		runtime.WithRoutingErrorHandler(writeRoutingError),
		runtime.WithIncomingHeaderMatcher(func(string) (string, bool) { return "", false }), // backends trust metadata
		runtime.WithOutgoingHeaderMatcher(func(string) (string, bool) { return "", false }), // partialHeaderConn forwards the only public header
	)
	for _, s := range services() {
		if err := s.rest(context.Background(), rest, conn(s.name)); err != nil {
			return fmt.Errorf("register REST handlers for %s: %w", s.name, err)
		}
	}
	mux.Handle("/api/", rest)

	description := openAPIDocument(version)
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(description)
	})
	return nil
}

// marshaler writes protobuf JSON, except that span and trace IDs are hex as in OTLP/JSON and flame
// graph files and bundles are written verbatim.
type marshaler struct{ runtime.JSONPb }

// bundleResponse is a response that consists of an evidence bundle.
type bundleResponse interface{ GetBundle() []byte }

// nameDownload makes browsers save a bundle as a file.
func nameDownload(_ context.Context, w http.ResponseWriter, m proto.Message) error {
	if _, ok := m.(bundleResponse); ok {
		w.Header().Set("Content-Disposition", `attachment; filename="evidence.bundle"`)
	}
	return nil
}

// Marshal implements runtime.Marshaler.
func (m *marshaler) Marshal(v any) ([]byte, error) {
	switch t := v.(type) {
	case *assemblyv1.GetTraceResponse:
		setHexIDs(t) // only this request has t, and a copy would double its memory
	case bundleResponse:
		return t.GetBundle(), nil
	case *assemblyv1.GetFlameGraphResponse:
		if t.GetMediaType() != "" {
			return t.GetFile(), nil
		}
	}
	return m.JSONPb.Marshal(v)
}

// ContentType implements runtime.Marshaler.
func (m *marshaler) ContentType(v any) string {
	if t, ok := v.(*assemblyv1.GetFlameGraphResponse); ok && t.GetMediaType() != "" {
		return t.GetMediaType()
	}
	if _, ok := v.(bundleResponse); ok {
		return "application/octet-stream"
	}
	return m.JSONPb.ContentType(v)
}

// setHexIDs changes the IDs of t to appear as hex when base64-encoded. This works because a
// string of 16 or 32 hex digits is also valid base64.
func setHexIDs(t *assemblyv1.GetTraceResponse) {
	for span := range lookup.Spans(t) {
		span.TraceId = asHex(span.TraceId)
		span.SpanId = asHex(span.SpanId)
		span.ParentSpanId = asHex(span.ParentSpanId)
		for _, link := range span.GetLinks() {
			link.TraceId, link.SpanId = asHex(link.TraceId), asHex(link.SpanId)
		}
	}
}

// asHex returns the bytes whose base64 encoding is the hex form of id, or id if there are none.
func asHex(id []byte) []byte {
	if out, err := base64.StdEncoding.DecodeString(hex.EncodeToString(id)); err == nil {
		return out
	}
	return id
}

// strictQuery rejects unknown query parameters, which grpc-gateway ignores by default.
type strictQuery struct{ lenient runtime.DefaultQueryParser }

// Parse implements runtime.QueryParameterParser.
func (q strictQuery) Parse(m proto.Message, values url.Values, filter *utilities.DoubleArray) error {
	now := time.Now()

	for name, texts := range values {
		field := fieldAt(m.ProtoReflect().Descriptor(), strings.Split(name, "."))
		if field == nil {
			return fmt.Errorf("%s: unknown parameter, see /openapi.json", name)
		}

		for i, text := range texts {
			if isTimestamp(field) {
				texts[i] = expandTime(text, now)
			} else {
				texts[i] = expandEnum(field.Enum(), text)
			}
		}
		if err := q.lenient.Parse(m, url.Values{name: texts}, filter); err != nil {
			return fmt.Errorf("%s: %q, want %s", name, strings.Join(texts, ","), expectedValue(field, err))
		}
	}
	return nil
}

func isTimestamp(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "google.protobuf.Timestamp"
}

// expandTime returns a time such as "now-2h" in RFC 3339 format, and invalid text unchanged.
func expandTime(text string, now time.Time) string {
	t, err := reltime.Parse(text, now)
	if err != nil {
		return text
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// expandEnum returns the full name for a short one such as "open", and other text unchanged. enum may be nil.
func expandEnum(enum protoreflect.EnumDescriptor, text string) string {
	if enum != nil {
		name := strings.TrimSuffix(string(enum.Values().Get(0).Name()), "UNSPECIFIED") + strings.ToUpper(text)
		if enum.Values().ByName(protoreflect.Name(name)) != nil {
			return name
		}
	}
	return text
}

// fieldAt returns the field at path, or nil.
func fieldAt(d protoreflect.MessageDescriptor, path []string) protoreflect.FieldDescriptor {
	f := d.Fields().ByTextName(path[0])
	if f == nil {
		f = d.Fields().ByJSONName(path[0])
	}
	if f == nil || len(path) == 1 {
		return f
	}
	if f.Message() == nil {
		return nil
	}
	return fieldAt(f.Message(), path[1:])
}

// expectedValue describes the values that f accepts.
func expectedValue(f protoreflect.FieldDescriptor, err error) string {
	switch {
	case f.Enum() != nil:
		var names []string
		for i := range f.Enum().Values().Len() {
			if v := f.Enum().Values().Get(i); v.Number() != 0 {
				names = append(names, string(v.Name()))
			}
		}
		return "one of " + strings.Join(names, ", ")
	case isTimestamp(f):
		return "a time such as 2026-01-02T15:04:05Z or now-2h"
	case f.Message() != nil && f.Message().FullName() == "google.protobuf.Duration":
		return "seconds such as 0.25s"
	default:
		return f.Kind().String() + ": " + err.Error()
	}
}

// fieldErrorPattern matches the errors returned by strictQuery.
var fieldErrorPattern = regexp.MustCompile(`^([A-Za-z0-9_.]+): (.+)$`)

// writeError writes a google.rpc.Status. grpc-gateway flattens query parsing errors to text, so the
// field violation is reconstructed from the message.
func writeError(ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
	if s := status.Convert(err); s.Code() == codes.InvalidArgument && len(s.Details()) == 0 {
		if part := fieldErrorPattern.FindStringSubmatch(s.Message()); part != nil {
			err = rpc.InvalidArgument(part[1], part[2])
		}
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, rpc.PublicStatus(err).Err())
}

// writeRoutingError reports an unknown path or method.
func writeRoutingError(ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, code int) {
	err := status.Error(codes.InvalidArgument, "the path is malformed")

	switch code {
	case http.StatusNotFound:
		err = status.Errorf(codes.NotFound, "no route for %s, see /openapi.json", r.URL.Path)
		if rest, ok := strings.CutPrefix(r.URL.Path, "/api/v1/plans"); ok {
			err = status.Errorf(codes.NotFound, "no route for %s; plans are at /api/v1/remediations%s", r.URL.Path, rest)
		}
	case http.StatusMethodNotAllowed:
		err = status.Errorf(codes.Unimplemented, "method %s is not allowed for %s, see /openapi.json", r.Method, r.URL.Path)
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, &runtime.HTTPStatusError{HTTPStatus: code, Err: rpc.PublicStatus(err).Err()})
}

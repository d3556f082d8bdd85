package tempoapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/params"
)

const protobuf = "application/protobuf"

// read returns the requested trace, or writes an error and returns nil. The time range is validated
// but otherwise ignored.
func (a *API) read(w http.ResponseWriter, r *http.Request) *assemblyv1.GetTraceResponse {
	q := params.Values{Values: r.URL.Query()}
	q.Unix("start", time.Second, time.Time{})
	q.Unix("end", time.Second, time.Time{})
	if q.Get("q") != "" {
		q.Reject("q", "filtering is not supported for trace lookup")
	}

	err := q.Err()
	var id string
	if err == nil {
		id, err = lookup.TraceID("traceID", r.PathValue("id"))
	}
	var trace *assemblyv1.GetTraceResponse
	if err == nil {
		trace, err = a.Assembly.GetTrace(r.Context(), &assemblyv1.GetTraceRequest{TraceId: id})
	}
	if err != nil {
		writeError(w, err)
		return nil
	}
	lookup.NormalizeSpanIDs(trace)
	fillDefaults(trace)
	return trace
}

// fillDefaults sets optional OTLP fields that Grafana requires. Grafana also hides spans whose
// resource has no attributes.
func fillDefaults(t *assemblyv1.GetTraceResponse) {
	for _, r := range t.GetResourceSpans() {
		if r.Resource == nil {
			r.Resource = new(resourcev1.Resource)
		}
		if len(r.Resource.Attributes) == 0 {
			r.Resource.Attributes = []*commonv1.KeyValue{{Key: "service.name", Value: textValue("unknown_service")}}
		}

		for _, scope := range r.GetScopeSpans() {
			if scope.Scope == nil {
				scope.Scope = new(commonv1.InstrumentationScope)
			}

			for _, s := range scope.GetSpans() {
				if s.Status == nil {
					s.Status = new(tracev1.Status)
				}
			}
		}
	}
}

func textValue(text string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}}
}

func wantsProtobuf(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), protobuf) }

// trace serves a trace as OTLP protobuf, or as JSON with the legacy "batches" key.
func (a *API) trace(w http.ResponseWriter, r *http.Request) {
	t := a.read(w, r)
	if t == nil {
		return
	}

	data := &tracev1.TracesData{ResourceSpans: t.GetResourceSpans()}
	if wantsProtobuf(r) {
		w.Header().Set("Content-Type", protobuf)

		b, _ := proto.Marshal(data) // cannot fail for a decoded message
		_, _ = w.Write(b)
		return
	}

	text, _ := protojson.Marshal(data)
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(bytes.Replace(text, []byte(`"resourceSpans"`), []byte(`"batches"`), 1))
}

// traceV2 is like trace but also reports whether and why the trace is partial.
func (a *API) traceV2(w http.ResponseWriter, r *http.Request) {
	t := a.read(w, r)
	if t == nil {
		return
	}

	data, missing := &tracev1.TracesData{ResourceSpans: t.GetResourceSpans()}, ""
	if state := t.GetSummary().GetState(); state == assemblyv1.TraceState_TRACE_STATE_OPEN || state == assemblyv1.TraceState_TRACE_STATE_INCOMPLETE {
		missing = cmp.Or(t.GetSummary().GetIncompleteReason(), "more spans may arrive")
	}
	if wantsProtobuf(r) {
		w.Header().Set("Content-Type", protobuf)

		b, _ := proto.Marshal(data)
		_, _ = w.Write(protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.BytesType), uint64(len(b))))
		_, _ = w.Write(b)
		if missing != "" {
			b = protowire.AppendVarint(protowire.AppendTag(nil, 3, protowire.VarintType), 1) // partial
			_, _ = w.Write(protowire.AppendString(protowire.AppendTag(b, 4, protowire.BytesType), missing))
		}
		return
	}

	text, _ := protojson.Marshal(data)
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"trace":`)
	_, _ = w.Write(text)
	if missing != "" {
		reason, _ := json.Marshal(missing)
		_, _ = io.WriteString(w, `,"status":"PARTIAL","message":`+string(reason))
	}

	_, _ = io.WriteString(w, `,"metrics":{}}`)
}

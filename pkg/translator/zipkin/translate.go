package zipkin

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/translator/zipkin/zipkinv2"
	"github.com/openzipkin/zipkin-go/model"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/ptrace"
	"go.opentelemetry.io/collector/pdata/xpdata"

	"github.com/triflow/triflow/pkg/otlp"
)

const (
	localAddress = "network.local.address"
	peerAddress  = "network.peer.address"

	// maxTranslatedTags bounds the translator's work per span. Further tags become plain attributes.
	maxTranslatedTags = 256
)

// translate converts one span to an encoded OTLP request. The translator is called per span, because
// it applies the resource tags of one span to all spans of the service.
func translate(z model.SpanModel) ([]byte, error) {
	tags, annotations := z.Tags, z.Annotations
	status := takeStatus(tags)
	attrs := make(map[string]any, len(tags))
	z.Tags, z.Annotations = make(map[string]string, len(tags)), nil
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		if keepVerbatim(key) || len(z.Tags) == maxTranslatedTags {
			attrs[key] = tags[key]
		} else {
			z.Tags[key] = tags[key]
		}
	}

	z.Timestamp = cmp.Or(z.Timestamp, time.Unix(0, 0))
	if z.LocalEndpoint == nil {
		z.LocalEndpoint = &model.Endpoint{}
	}

	unnamed := z.LocalEndpoint.ServiceName == ""
	if unnamed { // without a name, the translator drops the resource tags
		z.LocalEndpoint.ServiceName = otlp.UnknownService
	}

	traces, err := zipkinv2.ToTranslator{}.ToTraces([]*model.SpanModel{&z})
	if err != nil {
		return nil, err
	}

	group := traces.ResourceSpans().At(0)
	resource, scope := group.Resource().Attributes(), group.ScopeSpans().At(0)
	if unnamed {
		resource.Remove("service.name")
	}

	setSorted(resource, resource.AsRaw())

	version := cmp.Or(tags["otel.scope.version"], tags["otel.library.version"])
	scope.Scope().SetVersion(version)

	span := scope.Spans().At(0)
	status.MoveTo(span.Status())

	for _, a := range annotations {
		event := span.Events().AppendEmpty()
		event.SetTimestamp(pcommon.NewTimestampFromTime(a.Timestamp))
		event.SetName(a.Value)
	}

	restoreFields(span, &z, attrs)
	return (&ptrace.ProtoMarshaler{}).MarshalTraces(traces)
}

// restoreFields adds attrs and the fields of z that the translator drops or changes.
func restoreFields(span ptrace.Span, z *model.SpanModel, attrs map[string]any) {
	if span.Kind() == ptrace.SpanKindUnspecified {
		span.SetKind(ptrace.SpanKindInternal)
	}
	if span.StartTimestamp() == 0 || z.Duration == 0 {
		span.SetEndTimestamp(0)
	}

	if z.ParentID != nil { // the translator turns a span that is its own parent into a root
		span.SetParentSpanID(pcommon.SpanID(binary.BigEndian.AppendUint64(nil, uint64(*z.ParentID))))
	}

	if z.Debug {
		attrs["zipkin.debug"] = true
	}

	if z.Shared {
		attrs["zipkin.shared"] = true
	}

	for key, value := range span.Attributes().All() {
		if key = endpointKey(key); attrs[key] == nil {
			attrs[key] = value.AsRaw()
		}
	}

	setSorted(span.Attributes(), attrs)
}

// endpointKey maps the translator's endpoint attributes to the names that Triflow uses.
func endpointKey(key string) string {
	switch key {
	case "net.host.port":
		return "network.local.port"
	case "net.peer.port":
		return "network.peer.port"
	case "service.peer.name":
		return "peer.service"
	}
	return key
}

// keepVerbatim reports whether the translator could drop, rename, overwrite or misread a tag.
func keepVerbatim(key string) bool {
	switch key {
	case "error", "otel.status_code", "span.kind", "service.name", "http.status_code", "faas.id", localAddress, peerAddress:
		return true
	}
	return strings.HasPrefix(key, "otlp.") || endpointKey(key) != key
}

// takeStatus derives the span status from tags and deletes the tags that it fully represents.
func takeStatus(tags map[string]string) ptrace.Status {
	status := ptrace.NewStatus()
	if code := slices.Index([]string{"UNSET", "OK", "ERROR"}, strings.ToUpper(tags["otel.status_code"])); code >= 0 {
		status.SetCode(ptrace.StatusCode(code))
		delete(tags, "otel.status_code")
	}
	status.SetMessage(tags["otel.status_description"])
	delete(tags, "otel.status_description")
	text, ok := tags["error"]
	if !ok || text == "false" || status.Code() == ptrace.StatusCodeOk {
		return status
	}
	status.SetCode(ptrace.StatusCodeError)
	if text != "true" && status.Message() == "" {
		status.SetMessage(text)
	}
	if text == "" || text == "true" || text == status.Message() {
		delete(tags, "error")
	}
	return status
}

// setSorted replaces the content of dst with attrs in key order. The translator's order is random.
func setSorted(dst pcommon.Map, attrs map[string]any) {
	var b xpdata.MapBuilder
	b.EnsureCapacity(len(attrs))

	for _, key := range slices.Sorted(maps.Keys(attrs)) {
		_ = b.AppendEmpty(key).FromRaw(attrs[key]) // cannot fail for a string, int64 or bool
	}
	b.UnsafeIntoMap(dst)
}

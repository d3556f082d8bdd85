package system

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	opamp "github.com/open-telemetry/opamp-go/protobufs"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// The seeded recording is healthy until the last seededFault of seededLength.
const seededLength, seededFault = 5 * time.Minute, 90 * time.Second

// seedConfiguration stores marked policies, agent configurations, a change and a mute.
func (c *tenantClient) seedConfiguration() {
	put := func(name, target, fields string) {
		r := c.do(http.MethodPut, target, fmt.Sprintf(`{%s,"comment":"$MARKER","etag":%q}`, fields, c.vars["ETAG_"+name]))
		require.True(c.t, r.ok, r.text)
		c.awaitField("ETAG_"+name, target, "etag")
	}
	c.awaitField("ETAG_policies", "/api/v1/sampling/policies", "etag")
	put("policies", "/api/v1/sampling/policies", markedSet)
	require.True(c.t, c.do(http.MethodPut, "/api/v1/sampling/trial", "{"+markedSet+"}").ok)
	require.True(c.t, c.do(http.MethodPost, "/api/v1/changes", `{"service":"$MARKER","kind":"CHANGE_KIND_FLAG"}`).ok)

	end := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	require.True(c.t, c.do(http.MethodPost, "/api/v1/mutes", `{"service":"other","reason":"$MARKER","end_time":"`+end+`"}`).ok)
	c.awaitField("MUTE", "/api/v1/mutes", "id")

	alias := `{"kind":"IDENTITY_LINK_KIND_ALIAS","from":"old","to":"$MARKER"}`
	require.True(c.t, c.do(http.MethodPost, "/api/v1/identities/links", alias).ok)

	c.awaitField("ETAG_rules", "/api/v1/rules", "etag")
	require.True(c.t, c.do(http.MethodPut, "/api/v1/rules", `{"rules":[{"service":"other","team":"$MARKER"}],"etag":"$ETAG_rules"}`).ok)
	c.awaitField("ETAG_rules", "/api/v1/rules", "etag")

	for _, name := range []string{"collector", "delete", "rollback"} {
		for version := range 2 {
			put(name, "/api/v1/documents/agent."+name, fmt.Sprintf(`"content":"$MARKER: %d"`, version))
		}
	}
}

// seedAlert sends a marked alert. All tenants use the same labels, and therefore the same ID.
func (c *tenantClient) seedAlert() {
	c.send(c.rest+"/api/v1/alerts", []byte(c.expand(
		`{"version":"4","alerts":[{"labels":{"alertname":"Errors","service":"api"},"annotations":{"summary":"$MARKER"},"startsAt":"$END"}]}`)))
}

// awaitField sets a variable to the first value of a JSON field in the response to target.
func (c *tenantClient) awaitField(variable, target, field string) {
	value := regexp.MustCompile(`"` + field + `":"([^"]*)"`)
	c.gateway.await(time.Minute, field+" in "+target, func() bool {
		found := value.FindStringSubmatch(c.do(http.MethodGet, target, "").text)
		if found != nil {
			c.vars[variable] = found[1]
		}
		return found != nil
	})
}

// seedTelemetry sends a recording of all signals in which the service api starts to fail. All
// tenants use the same trace IDs. Raw data that deletion must remove contains "payload".
func (c *tenantClient) seedTelemetry(start time.Time) {
	marker := c.vars["MARKER"]
	front := resourceWith("service.name", "front-"+marker, "host.name", marker+"-1")
	api := resourceWith("service.name", "api", "service.namespace", marker, "host.name", marker+"-2")
	bodies, spans := make(map[string][]byte), 0
	add := func(p payload) { bodies[p.path] = append(bodies[p.path], p.body...) }
	id := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	for n, elapsed := uint64(1), time.Duration(0); elapsed < seededLength; n, elapsed = n+1, elapsed+250*time.Millisecond {
		at, trace := uint64(start.Add(elapsed).UnixNano()), append(id(0), id(n)...)
		span := func(self, parent uint64, kind tracepb.Span_SpanKind) *tracepb.Span {
			s := &tracepb.Span{
				TraceId: trace, SpanId: id(self), Kind: kind, Name: "get " + marker, Attributes: keyValues(marker, "payload"),
				StartTimeUnixNano: at + self*1e6, EndTimeUnixNano: at + (20-self)*1e6,
			}
			if parent != 0 {
				s.ParentSpanId = id(parent)
			}
			if elapsed >= seededLength-seededFault {
				s.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
			}
			spans++
			return s
		}
		add(spanPayload(front, span(1, 0, tracepb.Span_SPAN_KIND_SERVER), span(2, 1, tracepb.Span_SPAN_KIND_CLIENT)))
		add(spanPayload(api, span(3, 2, tracepb.Span_SPAN_KIND_SERVER)))
		if n == 2 { // a control fault and a rejected span
			add(spanPayload(api, span(4, 4, tracepb.Span_SPAN_KIND_INTERNAL), &tracepb.Span{TraceId: trace, Name: marker + " payload"}))
		}
		if n == 3 {
			query := span(4, 3, tracepb.Span_SPAN_KIND_CLIENT)
			query.Name = "SELECT"
			query.Attributes = keyValues("db.system.name", "postgresql", "server.address", "db", "db.query.text", "SELECT id FROM "+marker)

			add(spanPayload(api, query))
		}
		if n%40 == 1 {
			add(logPayload(api, &logspb.LogRecord{TimeUnixNano: at, TraceId: trace, Body: anyString(marker + " payload")}))
			depth := gaugeMetric("queue.depth", at, 1)
			point := depth.GetGauge().GetDataPoints()[0]
			point.Attributes = keyValues(marker, marker)
			add(metricPayload(api, depth, gaugeMetric(marker, at, 1)))
		}
	}

	for target, body := range bodies {
		c.send(c.otlpHTTP+target, body)
	}

	c.vars["SPANS"] = strconv.Itoa(spans)
}

// connectAgent reports an OpAMP agent and returns the response, which holds its configuration. All
// tenants use the same instance ID.
func (c *tenantClient) connectAgent(address string) string {
	attr := func(key, value string) *opamp.KeyValue {
		return &opamp.KeyValue{Key: key, Value: &opamp.AnyValue{Value: &opamp.AnyValue_StringValue{StringValue: value}}}
	}
	message := newPayload("/v1/opamp", &opamp.AgentToServer{
		InstanceUid:  []byte("0123456789abcdef"),
		Capabilities: uint64(opamp.AgentCapabilities_AgentCapabilities_ReportsStatus | opamp.AgentCapabilities_AgentCapabilities_AcceptsRemoteConfig),
		AgentDescription: &opamp.AgentDescription{
			IdentifyingAttributes: []*opamp.KeyValue{attr("service.name", "collector"), attr("host.name", c.vars["MARKER"])},
		},
	})
	return c.send("http://"+address+message.path, message.body)
}

// send posts a protobuf message with the tenant's send token or header, and returns the response.
func (c *tenantClient) send(target string, body []byte) string {
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, target, bytes.NewReader(body))
	require.NoError(c.t, err)
	r.Header = c.header.Clone()
	if r.Header.Get("Authorization") != "" {
		r.Header.Set("Authorization", "Bearer send-"+c.vars["TENANT"])
	}
	r.Header.Set("Content-Type", "application/x-protobuf")
	resp, err := http.DefaultClient.Do(r)
	require.NoError(c.t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	require.Equal(c.t, http.StatusOK, resp.StatusCode, string(text))
	return string(text)
}

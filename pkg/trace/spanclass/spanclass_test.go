package spanclass

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// scan returns a request with one span. attrs has the form "key=text key=1 key='1'".
func scan(t testing.TB, name string, kind, status uint8, attrs string) (*otlp.Traces, *otlp.Span) {
	s := &tracev1.Span{Name: name, Kind: tracev1.Span_SpanKind(kind), Status: &tracev1.Status{Code: tracev1.Status_StatusCode(status)}}
	for attr := range strings.FieldsSeq(attrs) {
		key, text, _ := strings.Cut(attr, "=")
		v := &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: strings.Trim(text, "'")}}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			v.Value = &commonv1.AnyValue_IntValue{IntValue: n}
		}
		s.Attributes = append(s.Attributes, &commonv1.KeyValue{Key: key, Value: v})
	}
	b, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{s}}}}}})
	require.NoError(t, err)
	view := new(otlp.Traces)
	require.NoError(t, view.Scan(b, otlp.LevelFields))
	return view, &view.Spans[0]
}

func TestRole(t *testing.T) {
	const db, kafka = "db.system.name=postgresql", "messaging.system=kafka "
	for _, c := range []struct {
		name  string
		kind  uint8
		attrs string
		want  Role
	}{
		{"GET", otlp.KindServer, "", Request},
		{"middleware - patched", otlp.KindInternal, "", Internal},
		{"pg.query:SELECT shop", otlp.KindClient, db, Call},
		{"pg-pool.connect", otlp.KindClient, db, Connect},
		{"pg.connect", otlp.KindClient, db, Connect},
		{"connect", otlp.KindClient, db, Connect},
		{"sql.rows", otlp.KindClient, db, Internal},
		{"tcp.connect", otlp.KindInternal, "", Connect},
		{"dns.lookup", otlp.KindClient, "", Connect},
		{"HikariDataSource.getConnection", otlp.KindInternal, db, Connect},
		{"CONNECT", otlp.KindClient, "http.request.method=CONNECT", Call},
		{"send", otlp.KindProducer, kafka, Call},
		{"send", otlp.KindClient, kafka + "messaging.operation=publish", Call},
		{"create", otlp.KindProducer, kafka + "messaging.operation.type=create", Internal},
		{"poll", otlp.KindClient, kafka + "messaging.operation.name=fetch messaging.operation.type=receive", Poll},
		{"process", otlp.KindConsumer, kafka, Request},
		{"commit", otlp.KindClient, kafka + "messaging.operation.type=settle", Internal},
	} {
		require.Equal(t, c.want, Classify(scan(t, c.name, c.kind, 0, c.attrs)).Role, "%+v", c)
	}
}

func TestPeerName(t *testing.T) {
	for _, c := range [][2]string{
		{"", ""},
		{"db.system.name=postgresql server.address=db server.port=5432", "postgresql@db"},
		{"db.system.name=postgresql server.address=db db.namespace=shop", "postgresql@db"},
		{"db.system=postgresql net.peer.name=db net.peer.port='5433'", "postgresql@db:5433"},
		{"db.system=sqlite db.name=shop", "sqlite@shop"},
		{"db.system=redis", "redis"},
		{"peer.service=cart server.address=proxy server.port=81", "cart"},
		{"net.peer.name=old server.address=api server.port=443", "api"},
		{"server.address=::1 server.port=81", "[::1]:81"},
		{"http.url=http://user:secret@api:8080/a@b", "api:8080"},
		{"http.url=/next?http://other", ""},
		{"messaging.system=kafka messaging.destination.name=orders server.port=1", "kafka@orders"},
		{"messaging.system=jms messaging.destination.name=x7 messaging.destination.temporary=true", "jms@(temporary)"},
		{"messaging.system=nats messaging.destination.name=u.7 messaging.destination.template=u.{id}", "nats@u.{id}"},
	} {
		class := Classify(scan(t, "call", otlp.KindClient, 0, c[0]))
		require.Equal(t, c[1], string(class.Peer.AppendName(nil)), c[0])
	}
}

const httpCall = "http.request.method=GET server.address=api server.port=8080 url.full=http://api:8080/a "

func TestOutcome(t *testing.T) {
	for _, c := range []struct {
		status uint8
		attrs  string
		want   Outcome
	}{
		{0, httpCall + "http.response.status_code=200", OK},
		{otlp.StatusError, httpCall + "http.response.status_code=200", Error},
		{otlp.StatusError, httpCall + "http.response.status_code=404 error.type='404'", CallerError},
		{otlp.StatusError, "http.status_code='401'", CallerError},
		{otlp.StatusError, "error.type='404'", CallerError},
		{otlp.StatusError, httpCall + "http.response.status_code=429", Error},
		{0, httpCall + "http.response.status_code=503", Error},
		{0, httpCall, NoResponse},
		{otlp.StatusError, httpCall + "error.type=23", NoResponse},
		{otlp.StatusError, httpCall + "error.type=ECONNREFUSED", NoResponse},
		{otlp.StatusOK, httpCall, OK},
		{0, "http.request.method=GET", OK},
		{0, "server.address=api", OK},
		{0, httpCall + "db.system=elasticsearch", OK},
		{otlp.StatusError, "db.system.name=redis", Error},
		{otlp.StatusError, "db.system.name=clickhouse error.type='404'", Error},
		{otlp.StatusError, "rpc.grpc.status_code=5", CallerError},
		{otlp.StatusError, "rpc.response.status_code=INVALID_ARGUMENT", CallerError},
		{0, "rpc.grpc.status_code=14", Error},
		{otlp.StatusError, "rpc.grpc.status_code=99", Error},
	} {
		view, span := scan(t, "GET", otlp.KindClient, c.status, c.attrs)
		require.Equal(t, c.want, Classify(view, span).Outcome, "%+v", c)
		require.True(t, c.want != NoResponse || MayLackResponse(&span.Keys), "%+v", c)
	}
}

func TestDoesNotAllocate(t *testing.T) {
	view, span := scan(t, "GET", otlp.KindClient, 0, httpCall+"network.local.address=192.0.2.1")
	require.Zero(t, testing.AllocsPerRun(10, func() {
		Classify(view, span)
		Instance(view, span, "")
	}))
}

func BenchmarkClassify(b *testing.B) {
	view, span := scan(b, "GET", otlp.KindClient, 0, httpCall+"http.response.status_code=200")
	for b.Loop() {
		Classify(view, span)
	}
}

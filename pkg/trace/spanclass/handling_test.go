package spanclass

import (
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// resolverError is an exception that a GraphQL resolver throws, with its expected handling.
type resolverError struct {
	kind, message, stack string
	want                 Handling
}

func (e resolverError) check(t *testing.T) {
	t.Helper()

	event := &tracev1.Span_Event{Name: "exception"}

	for key, text := range map[string]string{"exception.type": e.kind, "exception.message": e.message, "exception.stacktrace": e.stack} {
		value := &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}}
		event.Attributes = append(event.Attributes, &commonv1.KeyValue{Key: key, Value: value})
	}

	span := &tracev1.Span{
		Name:   "graphql.resolve invoice",
		Status: &tracev1.Status{Code: tracev1.Status_STATUS_CODE_ERROR, Message: e.message},
		Events: []*tracev1.Span_Event{event},
	}
	b, err := proto.Marshal(&tracev1.TracesData{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{span}}}}}})
	require.NoError(t, err)

	view := new(otlp.Traces)
	require.NoError(t, view.Scan(b, otlp.LevelFields))
	require.Equal(t, e.want, Classify(view, &view.Spans[0]).Handling, "%s: %s", e.kind, e.message)
}

func TestMissingDependencyIsNotMissingData(t *testing.T) {
	for _, e := range []resolverError{
		{kind: "MODULE_NOT_FOUND", message: "Cannot find module './tax'", want: InField},
		{kind: "ERR_MODULE_NOT_FOUND", want: InField},
		{kind: "ModuleNotFoundError", message: "No module named 'tax'", want: InField},
		{kind: "java.lang.ClassNotFoundException", message: "shop.Tax", want: InField},
		{kind: "Error", message: "getaddrinfo ENOTFOUND billing", want: InField},
		{kind: "JdbcSQLSyntaxErrorException", message: `Table "INVOICES" not found`, want: InField},
		{kind: "NotFound", message: "Not found: Table shop:billing.invoices", want: InField},

		{kind: "InvoiceNotFoundError", message: "invoice 7 not found", want: Handled},
		{kind: "ResourceNotFound", want: Handled},
		{kind: "Error", message: "timetable not found", want: Handled},
		{kind: "Error", message: `user "host" not found`, want: Handled},
	} {
		e.check(t)
	}
}

func TestGraphQLErrorIsCallersMistakeUnlessItReportsFault(t *testing.T) {
	for _, e := range []resolverError{
		{kind: "GraphQLError", message: "You must be logged in", stack: "GraphQLError: You must be logged in", want: DeliberateInField},
		{kind: "graphql.error.graphql_error.GraphQLError", message: "Invalid argument value", want: DeliberateInField},
		{kind: "GraphQL::ExecutionError", message: "The coupon has expired", want: DeliberateInField},

		{kind: "GraphQLError", message: "Internal server error", want: InField},
		{kind: "GraphQLError", message: "billing timed out", want: InField},
		{kind: "GraphQLError", message: "getaddrinfo ENOTFOUND billing", want: InField},
		{kind: "GraphQLError", message: "Int cannot represent non-integer value: 1.5", want: InField},
		{kind: "GraphQLError", message: "x is undefined", stack: "TypeError: x is undefined", want: InField},
		{kind: "TypeError", message: "x is undefined", want: InField},
	} {
		e.check(t)
	}
}

package shop

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

// The simulated database uses HTTP as its transport, but both sides emit database spans.
const (
	queryPattern  = "POST /query"
	summaryHeader = "Query-Summary"
	databasePort  = 5432
)

// do sends the statement in a database client span.
func (q query) do(ctx context.Context, r *replica, _ job) error {
	return r.callWithRetries(ctx, q.to, func(ctx context.Context) (err error) {
		attrs := statementAttributes(q.summary)
		start := time.Now()
		ctx, span := r.tracer.Start(ctx, q.summary, trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(start),
			trace.WithAttributes(attrs...), trace.WithAttributes(semconv.ServerAddress(q.to), semconv.ServerPort(databasePort)))
		defer func() {
			endSpan(span, err)
			record(ctx, r.dbClientDuration, start, err, attrs...)
		}()

		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+q.to+"/query", nil)
		if err != nil {
			return fmt.Errorf("query to %s: %w", q.to, err)
		}
		req.Header.Set(summaryHeader, q.summary)
		r.propagator.Inject(ctx, propagation.HeaderCarrier(req.Header))
		return roundTrip(r.dbClient, q.to, req)
	})
}

// queryHandler executes each statement in a database server span.
func (r *replica) queryHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		summary := req.Header.Get(summaryHeader)
		steps, known := r.database.statements[summary]
		if !known {
			http.Error(w, "unknown statement", http.StatusBadRequest)
			return
		}

		ctx := r.propagator.Extract(req.Context(), propagation.HeaderCarrier(req.Header))
		attrs := append(statementAttributes(summary), semconv.DBNamespace(r.database.namespace))
		start := time.Now()
		ctx, span := r.tracer.Start(ctx, summary, trace.WithSpanKind(trace.SpanKindServer), trace.WithTimestamp(start),
			trace.WithAttributes(attrs...), trace.WithAttributes(semconv.ServerAddress(r.name), semconv.ServerPort(databasePort)))
		err := r.runSteps(ctx, steps, job{id: newOrder(r.rand)})
		endSpan(span, err)
		record(ctx, r.dbServerDuration, start, err, attrs...)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

func statementAttributes(summary string) []attribute.KeyValue {
	operation, collection, _ := strings.Cut(summary, " ")
	return []attribute.KeyValue{
		semconv.DBSystemNamePostgreSQL,
		semconv.DBQuerySummary(summary),
		semconv.DBOperationName(operation),
		semconv.DBCollectionName(collection),
	}
}

// endSpan records err, if any, and ends the span.
func endSpan(span trace.Span, err error) {
	if err != nil {
		span.SetAttributes(semconv.ErrorType(err))
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}

package shop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

// customerHeader passes the customer of a request to the called service.
const customerHeader = "Customer-Id"

// upstreamError is an HTTP error status returned by a dependency.
type upstreamError struct {
	service string
	status  int
}

func (e *upstreamError) Error() string {
	return fmt.Sprintf("%s returned status %d", e.service, e.status)
}

// newHandler returns the handler for the routes of the replica.
func (r *replica) newHandler() http.Handler {
	mux := http.NewServeMux()
	for _, rt := range r.routes {
		// Instrument each route separately so that the pattern is known when the span starts.
		mux.Handle(rt.pattern, otelhttp.NewHandler(r.serve(rt), rt.pattern, r.instrumentation()...))
	}
	if r.database != nil {
		mux.Handle(queryPattern, r.queryHandler())
	}
	return mux
}

func (r *replica) serve(rt route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx := req.Context()
		j := job{id: req.PathValue("id"), customer: req.Header.Get(customerHeader)}
		if j.id == "" {
			j.id = newOrder(r.rand)
		}

		trace.SpanFromContext(ctx).SetAttributes(attribute.String("customer.id", j.customer))

		err := r.runSteps(ctx, rt.steps, j)
		if err == nil {
			fmt.Fprintf(w, "{\"id\":%q}\n", j.id) // write errors mean that the client disconnected
			return
		}

		status := statusOf(err)
		var upstream *upstreamError
		switch {
		case status == http.StatusNotFound:
			r.log.WarnContext(ctx, "product "+j.id+" not found", "shop.id", j.id)
		case errors.As(err, &upstream):
			r.log.ErrorContext(ctx, rt.pattern+" failed: "+err.Error(), "service.peer.name", upstream.service)
		case status == http.StatusGatewayTimeout:
			r.log.ErrorContext(ctx, rt.pattern+" failed: timeout", "error.message", err.Error())
		}
		http.Error(w, err.Error(), status)
	})
}

// statusOf maps a job error to an HTTP status.
func statusOf(err error) int {
	var upstream *upstreamError
	switch {
	case errors.Is(err, errNotFound):
		return http.StatusNotFound
	case errors.As(err, &upstream), errors.Is(err, errQueueFull):
		return http.StatusBadGateway
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	default:
		return http.StatusInternalServerError
	}
}

func (c call) do(ctx context.Context, r *replica, j job) error {
	return r.callWithRetries(ctx, c.to, func(ctx context.Context) error {
		return send(context.WithValue(ctx, patternKey{}, c.pattern), r.httpClient, c.to, c.pattern, j)
	})
}

// send makes a request and discards the response body. {id} in the pattern is replaced by the job
// ID.
func send(ctx context.Context, client *http.Client, to, pattern string, j job) error {
	method, path, _ := strings.Cut(pattern, " ")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+to+strings.ReplaceAll(path, "{id}", j.id), nil)
	if err != nil {
		return fmt.Errorf("request to %s: %w", to, err)
	}
	req.Header.Set("User-Agent", "shop-http/1.4")
	req.Header.Set(customerHeader, j.customer)
	return roundTrip(client, to, req)
}

func roundTrip(client *http.Client, to string, req *http.Request) error {
	res, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("call %s: %w", to, err)
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		return fmt.Errorf("read response from %s: %w", to, err)
	}
	if res.StatusCode >= 400 {
		return &upstreamError{to, res.StatusCode}
	}
	return nil
}

// patternKey is the context key for the route pattern of an outgoing request.
type patternKey struct{}

func patternOf(ctx context.Context) string {
	p, _ := ctx.Value(patternKey{}).(string)
	return p
}

// urlTemplateTransport adds url.template to the client span started by otelhttp.
type urlTemplateTransport struct{ http.RoundTripper }

func (t urlTemplateTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	_, template, _ := strings.Cut(patternOf(r.Context()), " ")
	trace.SpanFromContext(r.Context()).SetAttributes(semconv.URLTemplate(template))
	return t.RoundTripper.RoundTrip(r)
}

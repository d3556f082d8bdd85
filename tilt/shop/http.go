package shop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

// upstreamError is an HTTP error status returned by a dependency.
type upstreamError struct {
	service string
	status  int
}

func (e *upstreamError) Error() string {
	return fmt.Sprintf("%s returned status %d", e.service, e.status)
}

// handler serves the service's routes. Jobs are canceled only by abortCtx, which models a server
// that keeps working after its client disconnects.
func (s *service) handler(abortCtx context.Context) http.Handler {
	mux := http.NewServeMux()
	for _, r := range s.routes {
		// Instrument each route separately so that the pattern is known when the span starts.
		mux.Handle(r.pattern, otelhttp.NewHandler(s.serve(abortCtx, r), r.pattern, s.instrumentation()...))
	}
	if s.database != nil {
		mux.Handle(queryPattern, s.queryHandler(abortCtx))
	}
	return mux
}

func (s *service) serve(abortCtx context.Context, r route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := detach(req.Context(), abortCtx)
		defer cancel()
		j := job{id: req.PathValue("id")}
		if j.id == "" {
			j.id = newOrder(s.rand)
		}
		err := s.runSteps(ctx, r.steps, j)
		if err == nil {
			fmt.Fprintf(w, "{\"id\":%q}\n", j.id) // write errors mean that the client disconnected
			return
		}
		status := statusOf(err)
		var upstream *upstreamError
		switch {
		case status == http.StatusNotFound:
			s.log.WarnContext(ctx, "product "+j.id+" not found", "shop.id", j.id)
		case errors.As(err, &upstream):
			s.log.ErrorContext(ctx, r.pattern+" failed: "+err.Error(), "service.peer.name", upstream.service)
		case status == http.StatusGatewayTimeout:
			s.log.ErrorContext(ctx, r.pattern+" failed: timeout", "error.message", err.Error())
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

// detach returns a context that has the values of ctx and is canceled by abortCtx.
func detach(ctx, abortCtx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(abortCtx, cancel)
	return ctx, func() { stop(); cancel() }
}

func (c call) do(ctx context.Context, s *service, j job) error {
	return s.callWithRetries(ctx, c.to, func(ctx context.Context) error {
		return send(context.WithValue(ctx, patternKey{}, c.pattern), s.httpClient, c.to, c.pattern, j)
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

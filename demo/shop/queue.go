package shop

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

// queueDepth is the queue capacity. Publishing to a full queue fails instead of blocking.
const queueDepth = 1000

var errQueueFull = errors.New("queue full")

// messagingSystem is a custom value; the semantic conventions have none for in-process queues.
var messagingSystem = semconv.MessagingSystemKey.String("inprocess")

// queue is one destination of the in-process broker.
type queue struct {
	name     string
	messages chan message
}

// message is a queued job with its producer's trace context.
type message struct {
	headers propagation.MapCarrier
	job     job
}

func newQueues() map[string]*queue {
	all := map[string]*queue{}
	for _, name := range queues() {
		all[name] = &queue{name, make(chan message, queueDepth)}
	}
	return all
}

// do enqueues the job in a producer span.
func (p publish) do(ctx context.Context, r *replica, j job) error {
	ctx, span := r.tracer.Start(ctx, "send "+p.queue, trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(
		append(messageAttributes(p.queue, j), semconv.MessagingOperationTypeSend, semconv.MessagingOperationName("send"))...))
	m := message{headers: propagation.MapCarrier{}, job: j}
	r.propagator.Inject(ctx, m.headers)
	var err error
	select {
	case r.queues[p.queue].messages <- m:
	default:
		err = errQueueFull
		r.log.ErrorContext(ctx, "message rejected by "+p.queue+": queue full", "messaging.destination.name", p.queue)
	}
	endSpan(span, err)
	return err
}

// consume dispatches messages until the queue is closed and drained. abortCtx cancels jobs.
func (d *deployment) consume(abortCtx context.Context) {
	var consumers sync.WaitGroup
	for range d.workers {
		consumers.Go(func() {
			for m := range d.env.queues[d.consumes.queue].messages {
				d.dispatch(func(r *replica) { r.process(abortCtx, m) })
			}
		})
	}
	consumers.Wait()
}

// process handles a message in a consumer span. The span is a child of the producer span and
// usually outlives the user request.
func (r *replica) process(abortCtx context.Context, m message) {
	ctx := r.propagator.Extract(abortCtx, m.headers)
	queue := r.consumes.queue
	start := time.Now()
	ctx, span := r.tracer.Start(ctx, "process "+queue, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithTimestamp(start),
		trace.WithAttributes(append(messageAttributes(queue, m.job), semconv.MessagingOperationTypeProcess, semconv.MessagingOperationName("process"))...))
	err := r.runSteps(ctx, r.consumes.steps, m.job)
	endSpan(span, err)
	record(ctx, r.processDuration, start, err, messagingSystem, semconv.MessagingDestinationName(queue), semconv.MessagingOperationName("process"))
}

func messageAttributes(queue string, j job) []attribute.KeyValue {
	return []attribute.KeyValue{messagingSystem, semconv.MessagingDestinationName(queue), semconv.MessagingMessageID(j.id)}
}

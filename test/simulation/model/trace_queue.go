package model

import (
	"strings"

	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

// messagingAttributes returns those of the spans of a queue, which most dialects lack.
func (t *task) messagingAttributes(server *instance, operation string) telemetry.Attributes {
	if d := server.queueDialect(); !d.HasAttributes {
		var attributes telemetry.Attributes
		for _, key := range d.TopicKeys {
			attributes = append(attributes, key, t.request.route.Topic())
		}
		return attributes
	}

	attributes := telemetry.Attributes{
		"messaging.system", scenario.SystemOf(server.name), "messaging.destination.name", t.request.route.Topic(),
		"messaging.operation.type", operation, "server.address", server.name, "server.port", server.port(),
	}
	return replaceKeys(attributes, t.process.dialect.MessagingKeys)
}

func (t *task) spanName(template string) string {
	return strings.ReplaceAll(template, "{topic}", t.request.route.Topic())
}

// count adds 1 to a counter, if the dialect has one. Those of Temporal are not monotonic.
func (p *process) count(name string, attributes telemetry.Attributes) {
	instrument := telemetry.Instrument{Name: name, Type: telemetry.Counter}
	if strings.HasPrefix(name, "temporal_") {
		instrument.Type = telemetry.UpDownCounter
	}

	if name != "" {
		p.sender.Add(instrument, 1, attributes)
	}
}

func (t *task) tracePublish(server *instance) (end func(*failure)) {
	d := server.queueDialect()

	kind := telemetry.Producer
	if d.IsWorkflow {
		kind = telemetry.Client
	}

	span := t.enter(kind, t.spanName(d.PublishName), t.messagingAttributes(server, "send"))

	return func(f *failure) {
		t.end(span, f)

		if f == nil {
			t.process.count(d.PublishedCounter, nil)
		}
	}
}

// traceAttempt starts the span of one attempt of a job. All attempts have the same parent.
func (t *task) traceAttempt(j *job, workflow *workflowTrace) (end func(*failure)) {
	kind := telemetry.Consumer

	switch {
	case j.dialect.IsWorkflow:
		kind = telemetry.Server
		t.parent = workflow.activity
	case !j.dialect.IsUnlinked:
		t.parent = j.producer
	}

	span := t.enter(kind, t.spanName(j.dialect.ProcessName), t.messagingAttributes(t.pick(j.queue), "process"))
	start := t.loop.Now()
	isLast := j.attempts == jobAttempts

	return func(f *failure) {
		if !j.dialect.IsWorkflow {
			t.process.count(j.dialect.ProcessedCounter, nil)
		}

		if name := j.dialect.DurationHistogram; name != "" {
			instrument := telemetry.Instrument{Name: name, Unit: "seconds", Type: telemetry.Histogram, Buckets: telemetry.SDKBuckets}
			t.process.sender.Observe(instrument, t.loop.Now()-start, telemetry.Attributes{"task", t.request.route.Topic()})
		}

		if j.dialect.HidesRetries && !isLast {
			f = nil
		}

		if f != nil && span != nil && j.dialect.HidesStatus {
			t.addException(span, f)
			span.AddEvent(t.loop.Now(), "job failed", nil)

			f = nil
		}

		t.end(span, f)
	}
}

// workflowTrace has the span of a workflow. It is nil for other jobs.
type workflowTrace struct {
	task *task
	job  *job
	// worker runs the workflow.
	worker *process
	span   *telemetry.Span
	// activity is the parent of the attempts.
	activity telemetry.Context
}

// traceWorkflow starts the span of a workflow, and records that it schedules its activity.
func (t *task) traceWorkflow(j *job) *workflowTrace {
	if !j.dialect.IsWorkflow {
		return nil
	}

	w := &workflowTrace{task: t, job: j}
	w.restart(t.process)

	scheduled := t.process.sender.Start(w.span.Context(), telemetry.Client, t.spanName("StartActivity:{topic}"), t.loop.Now(), nil)
	scheduled.End(t.loop.Now())

	w.activity = scheduled.Context()
	return w
}

// restart starts the span of a workflow, which takes its start time from the engine.
func (w *workflowTrace) restart(worker *process) {
	w.worker = worker
	w.span = worker.sender.Start(w.job.producer, telemetry.Server, w.task.spanName("RunWorkflow:{topic}"), w.job.enqueued, nil)
}

// panicked ends the span without an error. Only a counter shows the failure.
func (w *workflowTrace) panicked() {
	w.span.End(w.task.loop.Now())
	w.worker.count("temporal_workflow_task_execution_failed", telemetry.Attributes{"failure_reason", "WorkflowError"})
}

func (w *workflowTrace) end(f *failure) {
	if w == nil {
		return
	}

	if f == nil {
		w.worker.count(w.job.dialect.ProcessedCounter, nil)
	} else {
		w.span.Fail("activity error: " + f.exception(w.worker.dialect.Language).message)
	}

	w.span.End(w.task.loop.Now())
}

func (t *task) traceScheduledJob() (end func(*failure)) {
	span := t.enter(telemetry.Internal, "run "+t.request.route.Topic(), nil)

	return func(f *failure) { t.end(span, f) }
}

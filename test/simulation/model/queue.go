package model

import (
	"time"

	"github.com/triflow/triflow/test/simulation/dialect"
	"github.com/triflow/triflow/test/simulation/event"
	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

const (
	// A job has jobAttempts. The pause after the first is jobRetryDelay, and doubles up to maxJobRetryDelay.
	jobAttempts, jobRetryDelay, maxJobRetryDelay = 3, time.Second, 30 * time.Second
	// workflowStartTimeout is how long the client of a workflow engine tries to reach it.
	workflowStartTimeout = 10 * time.Second
)

// subscription has the jobs of one topic for one consumer.
type subscription struct {
	topic    string
	consumer *component
	slots    event.Semaphore
	// backlog counts the jobs that have not started.
	backlog int
}

// job is one message for one consumer.
type job struct {
	queue        *component
	dialect      dialect.Queue
	subscription *subscription
	call         *scenario.Call

	enqueued time.Duration
	producer telemetry.Context
	reply

	// attempts counts the attempts, including the current one.
	attempts int
}

func (c *component) queueDialect() dialect.Queue {
	d, _ := dialect.FindQueue(scenario.ProductOf(c.name))
	return d
}

func (c *component) subscribe(topic string, consumer *component) *subscription {
	for _, s := range c.subscriptions {
		if s.topic == topic && s.consumer == consumer {
			return s
		}
	}

	added := &subscription{topic: topic, consumer: consumer}
	c.subscriptions = append(c.subscriptions, added)

	return added
}

// publish hands a message to a queue, which makes a job for each call. If the queue is awaited, it waits for them.
func (t *task) publish(queue *component, call *scenario.Call) *failure {
	if queue.queueDialect().Buffers && queue.initial[scenario.Awaited] == 0 {
		t.buffer(queue, call)
		return nil
	}

	jobs := t.newJobs(queue, call)

	if f := t.enqueue(queue, jobs); f != nil || queue.initial[scenario.Awaited] == 0 {
		return f
	}

	for _, j := range jobs {
		if !t.loop.Wait(&j.done, t.deadline()) {
			return &failure{reason: canceled, peer: t.pick(queue)}
		}

		if j.failure != nil {
			return &failure{reason: bug}
		}
	}

	t.stall()
	return nil
}

// buffer publishes a message in the background.
func (t *task) buffer(queue *component, call *scenario.Call) {
	background := *t
	background.abandoned = event.Never

	jobs := t.newJobs(queue, call)
	t.loop.Go(func() { background.enqueue(queue, jobs) })
}

// pendingJob is a job with the task that will deliver it.
type pendingJob struct {
	*job
	task *task
}

// newJobs returns the jobs of a message. Users expect their results from now on.
func (t *task) newJobs(queue *component, call *scenario.Call) (jobs []pendingJob) {
	for i := range call.Calls {
		consumer := t.components[call.Calls[i].Component]
		j := &job{queue: queue, dialect: queue.queueDialect(), subscription: queue.subscribe(t.request.route.Topic(), consumer), call: &call.Calls[i]}

		seed := derive(t.seed, consumer.name, 0)
		jobs = append(jobs, pendingJob{job: j, task: &task{world: t.world, request: t.newJobRequest(seed), seed: seed, caller: queue.name, abandoned: event.Never}})
	}
	return jobs
}

func (t *task) enqueue(queue *component, jobs []pendingJob) *failure {
	server, d := t.pick(queue), queue.queueDialect()
	end := t.tracePublish(server)

	f := t.transmit(server, d)
	end(f)

	for _, j := range jobs {
		switch {
		case f == nil:
			j.enqueued = t.loop.Now()
			j.producer = t.parent
			t.loop.Go(func() { j.task.deliver(j.job) })
		case d.Buffers:
			t.finish(j.task.request, f)
		default:
			delete(t.outcomes, j.task.seed) // the request has failed in its place
		}
	}
	return f
}

// transmit sends a message to a queue. Some clients wait while that is down.
func (t *task) transmit(server *instance, d dialect.Queue) *failure {
	timeout := event.Never
	if d.IsWorkflow {
		timeout = t.loop.Now() + workflowStartTimeout
	}

	isUp := func() bool { return server.process != nil }
	if (d.Buffers || d.IsWorkflow) && !t.await(isUp, min(timeout, t.deadline())) {
		return &failure{reason: timedOut, peer: server}
	}

	p, f := t.connect(server)
	if f != nil {
		return f
	}
	return t.send(p, timeout, (*task).acknowledge)
}

// deliver waits for a consumer, and makes the attempts of a job.
func (t *task) deliver(j *job) {
	s := j.subscription
	s.backlog++

	var workflow *workflowTrace

	for n := range jobAttempts {
		if n > 0 {
			t.loop.Sleep(jobRetryDelay << (n - 1))
		}

		j.attempts++

		attempt := t.step("attempt", n)
		attempt.awaitConsumer(j)

		if n == 0 {
			s.backlog--
			workflow = attempt.traceWorkflow(j)
		}

		j.failure = attempt.consume(j, workflow)
		t.loop.Release(&s.slots)

		if !j.failure.isFault() {
			j.failure = nil
			t.process = attempt.process
			t.completeWorkflow(j, workflow)

			break
		}
	}

	workflow.end(j.failure)

	t.finish(t.request, j.failure)
	t.loop.Set(&j.done)
}

// awaitConsumer acquires a slot of the subscription, and sets the process of t to a consumer that can take the job.
func (t *task) awaitConsumer(j *job) {
	s := j.subscription
	first := s.consumer.instances[0]

	t.loop.Resize(&s.slots, int(t.value(scenario.Consumers, scope{instance: first, release: first.deployed}))*len(s.consumer.instances))
	t.loop.Acquire(&s.slots, event.Never)

	t.await(func() bool {
		t.process = t.idleConsumer(j)
		return t.process != nil
	}, event.Never)
}

// idleConsumer returns a process that consumes from the queue of a job, or nil.
func (t *task) idleConsumer(j *job) *process {
	if !t.isResponsive(t.pick(j.queue).process) {
		return nil
	}

	instances := j.subscription.consumer.instances
	preferred := t.pick(j.subscription.consumer)

	if t.clusters > 1 {
		instances = []*instance{preferred}
	}

	for n := range instances {
		p := instances[(preferred.index+n)%len(instances)].process
		if !t.isResponsive(p) {
			continue
		}

		if t.value(scenario.Consuming, scope{instance: p.instance, release: p.release, path: t.request.route.Path, caller: t.caller}) == 1 {
			return p
		}
	}
	return nil
}

func (w *world) isResponsive(p *process) bool {
	return p != nil && w.value(scenario.Frozen, p.scope()) == 0
}

// consume makes one attempt of a job. If that passes the timeout of the queue, it continues without effect.
func (t *task) consume(j *job, workflow *workflowTrace) *failure {
	server := t.pick(j.queue)
	timeout := t.value(scenario.Timeout, scope{instance: server, path: t.request.route.Path})

	var result reply

	t.loop.Go(func() {
		end := t.traceAttempt(j, workflow)

		result.failure = t.work(j.call)
		if result.failure == nil && !j.dialect.IsWorkflow && t.own(scenario.Panics) == 1 {
			result.failure = &failure{reason: bug}
		}

		end(result.failure)
		t.loop.Set(&result.done)
	})

	switch {
	case !t.loop.Wait(&result.done, t.deadlineAfter(timeout)):
		return &failure{reason: timedOut, peer: server}
	case t.process.isDead:
		return &failure{reason: reset, peer: server}
	}
	return result.failure
}

// completeWorkflow runs the code of a workflow after its activity. The engine repeats that for as long as it panics.
func (t *task) completeWorkflow(j *job, workflow *workflowTrace) {
	if !j.dialect.IsWorkflow {
		return
	}

	for delay := jobRetryDelay; t.own(scenario.Panics) == 1; delay = min(2*delay, maxJobRetryDelay) {
		workflow.panicked()
		t.loop.Sleep(delay)

		t.awaitConsumer(j)
		t.loop.Release(&j.subscription.slots)

		workflow.restart(t.process)
	}
}

package model

import (
	"cmp"
	"net/http"
	"time"

	"github.com/triflow/triflow/test/simulation/scenario"
)

const (
	// retryDelay is the pause before the first retry. It doubles with each.
	retryDelay = 100 * time.Millisecond
	// objectStoreRetries is the default of the AWS SDKs.
	objectStoreRetries = 2
	// breakerCooldown is how long an open circuit breaker refuses calls.
	breakerCooldown = 10 * time.Second
)

// serve handles an HTTP or gRPC request in a service or a proxy.
func (t *task) serve(call *scenario.Call) *failure {
	trace := t.traceRequest()

	f := t.work(call)
	status := t.statusOf(f)

	trace.end(f, status)

	if f == nil {
		return nil
	}
	return &failure{reason: answered, peer: t.process.instance, status: status}
}

// statusOf returns the status with which the process responds.
func (t *task) statusOf(f *failure) int {
	isProxy, d := t.process.kind == scenario.Proxy, t.process.dialect

	switch {
	case f == nil:
		return http.StatusOK
	case f.isRejection(), isProxy && f.reason == answered:
		return f.status
	case isProxy && f.reason == timedOut:
		return http.StatusGatewayTimeout
	case isProxy:
		return cmp.Or(d.UnreachableStatus, http.StatusBadGateway)
	case d.ThirdPartyStatus != 0 && f.peer != nil && f.peer.isRemote():
		return d.ThirdPartyStatus
	}
	return cmp.Or(d.FailureStatus, http.StatusInternalServerError)
}

// isRemote reports whether others operate c.
func (c *component) isRemote() bool {
	return c.kind == scenario.ThirdParty || c.kind == scenario.ObjectStore
}

// work runs the code of a service for a request or a job.
func (t *task) work(call *scenario.Call) *failure {
	t.allocate()
	t.compute()

	if wait := t.own(scenario.Wait); wait > 0 {
		t.sleep(t.vary("wait", wait, t.own(scenario.Spread)))
	}

	isRequest := t.process.kind == scenario.Service && !t.request.isJob
	if isRequest && t.happens("not found", t.own(scenario.NotFound)) {
		return &failure{reason: answered, status: http.StatusNotFound}
	}

	if f := t.callAll(call.Calls); f != nil {
		return f
	}

	if t.happens("bug", t.own(scenario.Errors)) {
		return &failure{reason: bug}
	}
	return nil
}

// callAll makes calls in order until one fails that is not optional. A hit in a cache replaces the next call.
func (t *task) callAll(calls []scenario.Call) *failure {
	for i := 0; i < len(calls); i++ {
		call := &calls[i]
		callee := t.components[call.Component]

		isHit, f := t.step(callee.name, 0).call(callee, call)
		if isHit {
			i++
		}

		if f == nil {
			continue
		}

		if callee.initial[scenario.Optional] == 0 || f.isRejection() {
			return f
		}

		t.logFailure(f)

		if callee.kind != scenario.Cache {
			t.request.outcome.isDegraded = true
		}
	}
	return nil
}

func (t *task) call(callee *component, call *scenario.Call) (isHit bool, f *failure) {
	switch callee.kind {
	case scenario.Cache:
		return t.get(callee)
	case scenario.Database:
		return false, t.queryAll(callee)
	case scenario.Queue:
		return false, t.publish(callee, call)
	case scenario.ObjectStore:
		return false, t.callObjectStore(callee, call)
	}
	return false, t.retry(callee, call, int(t.own(scenario.Retries)))
}

func (t *task) callObjectStore(store *component, call *scenario.Call) *failure {
	end := t.traceObjectStore()

	f := t.retry(store, call, objectStoreRetries)
	end(f)

	return f
}

// breaker is a circuit breaker that opens after a number of consecutive failures.
type breaker struct {
	failures  int
	openUntil time.Duration
}

// retry makes attempts of a call while its circuit breaker is closed.
func (t *task) retry(callee *component, call *scenario.Call, retries int) *failure {
	b := t.process.breakers[callee.name]
	if b == nil {
		b = new(breaker)
		t.process.breakers[callee.name] = b
	}

	for n := 0; ; n++ {
		if t.loop.Now() < b.openUntil {
			return &failure{reason: breakerOpen, peer: t.pick(callee)}
		}

		f := t.step("attempt", n).attempt(callee, call)
		if !f.isRetryable() {
			b.failures = 0
			return f
		}

		b.failures++
		if limit := int(t.own(scenario.Breaker)); limit > 0 && b.failures >= limit {
			b.openUntil = t.loop.Now() + breakerCooldown
		}

		if n == retries {
			return f
		}

		t.sleep(retryDelay << n)
	}
}

// attempt sends one request.
func (t *task) attempt(callee *component, call *scenario.Call) *failure {
	target := t.pick(callee)
	trace := t.traceCall(target)

	p, f := t.connect(target)
	if f == nil {
		trace.connected()

		f = t.sendThroughMesh(p, call)
	}

	trace.end(f)
	return f
}

// sendThroughMesh sends a request. A sidecar refuses it if the callee is at its limit of concurrent requests.
func (t *task) sendThroughMesh(callee *process, call *scenario.Call) (f *failure) {
	limit := int(t.of(callee, scenario.MeshLimit))
	if limit > 0 && t.process.kind == scenario.Service {
		isOverflow := len(callee.calls) >= limit
		end := t.traceSidecar(callee.instance)

		f = &failure{reason: answered, peer: callee.instance, status: http.StatusServiceUnavailable}
		if !isOverflow {
			f = t.sendRequest(callee, call)
		}

		end(f, isOverflow)
		return f
	}
	return t.sendRequest(callee, call)
}

func (t *task) sendRequest(callee *process, call *scenario.Call) *failure {
	timeout := t.deadlineAfter(t.own(scenario.Timeout))

	if callee.isRemote() {
		return t.send(callee, timeout, (*task).respond)
	}
	return t.send(callee, timeout, func(remote *task) *failure { return remote.serve(call) })
}

// respond handles a request in a third party or an object store.
func (t *task) respond() *failure {
	p, now := t.process, t.loop.Now()
	status := http.StatusServiceUnavailable

	switch limit := t.own(scenario.RateLimit); {
	case t.own(scenario.Denied) == 1 && p.kind == scenario.ObjectStore:
		status = http.StatusForbidden
	case t.own(scenario.Denied) == 1:
		status = http.StatusUnauthorized
	case limit > 0 && (now-p.admitted).Seconds() < 1/limit:
		status = http.StatusTooManyRequests
	default:
		p.admitted = now

		t.compute()

		if !t.happens("error", t.own(scenario.Errors)) {
			return nil
		}
	}
	return &failure{reason: answered, peer: p.instance, status: status}
}

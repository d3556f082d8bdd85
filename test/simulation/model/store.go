package model

import (
	"time"

	"github.com/triflow/triflow/test/simulation/event"
	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

// pool has the connections of one process to one database.
type pool struct {
	database    *component
	connections event.Semaphore

	// waits and timeouts count the queries that found no free connection, and those that never got one.
	waits, timeouts int
	waited          time.Duration
	// opener is the span in which it was first used.
	opener telemetry.Context
}

func (p *process) poolFor(database *component) *pool {
	for _, known := range p.pools {
		if known.database == database {
			return known
		}
	}

	added := &pool{database: database}
	p.pools = append(p.pools, added)

	return added
}

// query is the course of one query.
type query struct {
	pool   *pool
	server *instance
	// asked is the start of the wait for a connection, and acquired its end.
	asked, acquired time.Duration
	// isSent is true if it got a connection that works.
	isSent  bool
	failure *failure
}

// queryAll makes the queries of one request to a database.
func (t *task) queryAll(database *component) *failure {
	for n := range int(t.own(scenario.Queries)) {
		step := t.step("query", n)

		q := step.query(database)
		step.traceQuery(q)

		if q.failure != nil {
			return q.failure
		}
	}
	return nil
}

func (t *task) query(database *component) (q query) {
	q = query{pool: t.process.poolFor(database), server: t.pick(database), asked: t.loop.Now()}

	isAcquired := t.acquire(q.pool)
	q.acquired = t.loop.Now()

	if !isAcquired {
		q.failure = &failure{reason: poolTimeout, peer: q.server}
		return q
	}

	var server *process

	if server, q.failure = t.login(q.server); q.failure == nil {
		q.isSent = true
		q.failure = t.send(server, event.Never, (*task).execute)
	}

	t.release(q.pool)
	return q
}

func (t *task) acquire(p *pool) bool {
	asked := t.loop.Now()
	t.loop.Resize(&p.connections, int(t.own(scenario.Pool)))

	isAcquired := t.loop.Acquire(&p.connections, min(t.deadline(), t.deadlineAfter(t.own(scenario.PoolTimeout))))

	if wait := t.loop.Now() - asked; wait > 0 {
		p.waits++
		p.waited += wait
	}

	if !isAcquired {
		p.timeouts++
	}

	t.stall()
	return isAcquired
}

// release returns a connection. One that leaks is returned when the leak ends.
func (t *task) release(p *pool) {
	if !t.happens("leak", t.own(scenario.Leak)) {
		t.loop.Release(&p.connections)
		return
	}

	t.loop.Go(func() {
		t.await(func() bool { return t.own(scenario.Leak) == 0 }, event.Never)
		t.loop.Release(&p.connections)
	})
}

func (t *task) login(server *instance) (*process, *failure) {
	p, f := t.connect(server)
	if f != nil || t.of(p, scenario.Denied) == 0 {
		return p, f
	}

	p.usage.denied++

	t.sleep(t.vary("login", t.of(p, scenario.Latency), latencySpread))
	return nil, &failure{reason: loginDenied, peer: server}
}

// execute runs a statement in a database. It keeps its connection while it waits for a lock.
func (t *task) execute() *failure {
	p := t.process

	if t.own(scenario.MissingColumn) == 1 {
		return &failure{reason: missingColumn, peer: p.instance}
	}

	isUnlocked := func() bool { return t.own(scenario.Lock) == 0 }
	if !t.await(isUnlocked, min(t.abandoned, t.deadlineAfter(t.own(scenario.LockTimeout)))) {
		return &failure{reason: lockTimeout, peer: p.instance}
	}

	t.compute()
	return nil
}

// get looks a key up in a cache.
func (t *task) get(cache *component) (isHit bool, f *failure) {
	server, start := t.pick(cache), t.loop.Now()

	p, f := t.connect(server)
	if f == nil {
		f = t.send(p, t.deadlineAfter(t.own(scenario.Timeout)), (*task).acknowledge)
	}

	t.traceCommand(server, start, f)

	if f != nil {
		return false, f
	}

	if t.happens("hit", t.of(p, scenario.Hits)) {
		p.usage.hits++
		return true, nil
	}

	p.usage.misses++
	return false, nil
}

// acknowledge handles a command in a cache or a queue.
func (t *task) acknowledge() *failure {
	t.compute()
	return nil
}

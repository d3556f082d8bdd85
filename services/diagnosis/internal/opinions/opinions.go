// Package opinions asks a language model about incidents, and stores its answers.
//
// It only reads incidents, and no analysis waits for it. It asks when a live incident has paged, and once more when the
// facts of that incident have grown. Users can make further requests up to the limit.
package opinions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/opinion"
	"github.com/triflow/triflow/pkg/opinion/chat"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// maxRequests limits the requests about one incident, and maxAutomaticRequests those that no user has made.
	maxRequests          = 3
	maxAutomaticRequests = 2
	// minFactsGrowth is the time that the facts must have gained before the model is asked again.
	minFactsGrowth = 90 * time.Second
	// maxQueued limits the waiting requests of a tenant.
	maxQueued    = 100
	pollInterval = time.Second
	day          = 24 * time.Hour
)

// interrupted is stored before a request is sent, so that it remains if the process ends.
const interrupted = "The request was interrupted by a restart."

// LimitError means that a limit on requests is reached.
type LimitError string

func (e LimitError) Error() string { return string(e) }

// DisabledError means that a tenant has no model.
type DisabledError struct{ error }

// Deps holds the dependencies of a Requester.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	Store *store.Store
	Model chat.Config
	// DailyRequests limits the requests of each tenant in any 24 hours.
	DailyRequests int
	// OnChange is called when the opinion on an incident changes. It must not block.
	OnChange func(tenant, id string)
}

// Requester is safe for concurrent use.
type Requester struct {
	deps             Deps
	requests, tokens metric.Int64Counter
	// queues has the enabled tenants, and is not modified.
	queues map[string]*queue
}

// queue holds the requests of one tenant, which are sent one at a time.
type queue struct {
	mu sync.Mutex // guards the fields below
	// pending has the IDs of the incidents to ask about. The first one remains while its request runs.
	pending []string
	// sent has the times of recent requests.
	sent []time.Time
}

// New returns a Requester, or an error if the key is unreadable. Call Run to send requests.
func New(deps Deps) (*Requester, error) {
	if _, err := deps.Model.ReadKey(); err != nil {
		return nil, err
	}

	set := instrument.NewSet(deps.Meter, "triflow.diagnosis.model.")
	r := &Requester{
		deps: deps, queues: map[string]*queue{},
		requests: set.Counter("requests", "{request}", "Requests to the language model, by result: answered, discarded, failed or limited."),
		tokens:   set.Counter("tokens", "{token}", "Tokens that the server of the language model has counted, by type: input or output."),
	}

	for _, name := range deps.Model.Tenants {
		if deps.Model.CheckTenant(name) != nil {
			continue
		}

		sent, err := deps.Store.RequestTimes(name)
		if err != nil {
			return nil, err
		}

		r.queues[name] = &queue{sent: sent}
	}

	return r, set.Err()
}

// Run sends requests until ctx is canceled. Each tenant has its own goroutine.
func (r *Requester) Run(ctx context.Context) {
	var workers sync.WaitGroup

	for name := range r.queues {
		workers.Go(func() {
			for ctx.Err() == nil {
				if !r.Step(ctx, name) {
					_ = ctxtime.Sleep(ctx, pollInterval) // the loop checks ctx
				}
			}
		})
	}

	workers.Wait()
}

// Step queues the automatic requests of a tenant that are due, and sends the first request. It reports whether that
// has been handled. Calls for one tenant must not overlap.
func (r *Requester) Step(ctx context.Context, tenant string) bool {
	q := r.queues[tenant]
	if q == nil {
		return false
	}

	for _, e := range r.deps.Store.View(tenant).Entries {
		if r.isDue(tenant, e) {
			_ = q.add(e.ID) // a full queue only postpones the request
		}
	}

	id, ok := q.first()
	if !ok {
		return false
	}

	err := r.ask(ctx, tenant, id)
	if err != nil {
		r.deps.Log.Warn("failed to handle a second opinion", "tenant", tenant, "incident", id, "error", err)
	}

	q.removeFirst()
	r.deps.OnChange(tenant, id)

	return err == nil
}

// isDue reports whether to ask about an incident without a user's request.
func (r *Requester) isDue(tenant string, e store.Entry) bool {
	if !e.Live || !e.IsPaging || e.FactsEnd.IsZero() {
		return false
	}

	o, err := r.deps.Store.Opinion(tenant, e.ID)
	if err != nil || len(o.GetRequestTimes()) >= maxAutomaticRequests {
		return false
	}

	hasNewFacts := e.FactsEnd.Sub(o.GetPeriod().GetEndTime().AsTime()) >= minFactsGrowth
	limit := r.checkLimits(tenant, o)

	// A request beyond the limit only records the reason, once.
	return hasNewFacts && (limit == nil || o.GetError() != opinion.Sentence(limit))
}

// Request queues a request about an incident, unless one is pending. It returns a DisabledError, a LimitError,
// opinion.ErrNoFacts or store.ErrNotFound.
func (r *Requester) Request(ctx context.Context, tenant, id string) error {
	i, err := r.deps.Store.Public(tenant, id)
	if err != nil {
		return err
	}
	if err := r.deps.Model.CheckTenant(tenant); err != nil {
		return DisabledError{err}
	}
	if err := r.Attach(tenant, i); err != nil || i.GetSecondOpinion().GetPending() {
		return err
	}
	if len(i.GetDifference().GetFacts()) == 0 {
		return opinion.ErrNoFacts
	}

	if err = r.checkLimits(tenant, i.GetSecondOpinion()); err == nil {
		err = r.queues[tenant].add(id)
	}
	if err != nil {
		r.requests.Add(ctx, 1, attributes(tenant, "result", "limited"))
		return err
	}

	r.deps.OnChange(tenant, id)

	return nil
}

// Attach sets the second opinion of an incident.
func (r *Requester) Attach(tenant string, i *diagnosisv1.Incident) error {
	// The queue is read before and after the store, so that a running request never appears as interrupted.
	q := r.queues[tenant]
	isPending := q != nil && q.has(i.GetId())

	o, err := r.deps.Store.Opinion(tenant, i.GetId())
	if err != nil {
		return err
	}

	if o == nil && q != nil {
		o = &diagnosisv1.SecondOpinion{Model: r.deps.Model.Name}
	}
	if isPending || q != nil && q.has(i.GetId()) {
		o.Pending = true
		o.Error = ""
	}

	opinion.Attach(i, o)

	return nil
}

func (r *Requester) checkLimits(tenant string, o *diagnosisv1.SecondOpinion) error {
	switch {
	case len(o.GetRequestTimes()) >= maxRequests:
		return LimitError(fmt.Sprintf("the incident has had its %d requests to the language model", maxRequests))
	case r.queues[tenant].sentSince(r.deps.Now().Add(-day)) >= r.deps.DailyRequests:
		return LimitError(fmt.Sprintf("the daily limit of %d is reached; see the setting diagnosis.model-daily-requests", r.deps.DailyRequests))
	}

	return nil
}

// ask sends one request and stores its result. It returns only the errors of the store and the prompt.
func (r *Requester) ask(ctx context.Context, tenant, id string) error {
	base := r.deps.Store.View(tenant)

	i, err := r.deps.Store.Public(tenant, id)
	if err != nil {
		return err
	}

	prompt, err := opinion.NewPrompt(i)
	if err != nil {
		return err
	}

	o, err := r.deps.Store.Opinion(tenant, id)
	if err != nil {
		return err
	}
	if o == nil {
		o = new(diagnosisv1.SecondOpinion)
	}

	o.Model = r.deps.Model.Name

	if err := r.checkLimits(tenant, o); err != nil {
		r.requests.Add(ctx, 1, attributes(tenant, "result", "limited"))

		o.Error = opinion.Sentence(err)

		return r.deps.Store.PutOpinion(tenant, base, id, o)
	}

	// The request counts before it is sent, so that a crash cannot exceed a limit.
	now := r.deps.Now()
	o.RequestTimes = append(o.RequestTimes, timestamppb.New(now))
	o.Prompt = prompt.Text
	o.Period = prompt.Period()
	o.Error = interrupted

	if err := r.deps.Store.PutOpinion(tenant, base, id, o); err != nil {
		return err
	}

	r.queues[tenant].recordSent(now)
	r.deps.OnChange(tenant, id)

	answer, err := r.send(ctx, tenant, prompt)

	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		r.deps.Log.Warn("the language model gave no answer", "tenant", tenant, "incident", id, "error", err)
		o.Error = opinion.Sentence(err)
	default:
		o.Answer = answer
		o.Error = ""
	}

	return r.deps.Store.PutOpinion(tenant, base, id, o)
}

// send asks the model, and updates the metrics.
func (r *Requester) send(ctx context.Context, tenant string, prompt *opinion.Prompt) (*diagnosisv1.ModelAnswer, error) {
	answer, reply, err := r.deps.Model.Ask(ctx, prompt)

	result := "answered"
	if errors.Is(err, opinion.ErrMalformed) || errors.Is(err, opinion.ErrUncited) {
		result = "discarded"
	} else if err != nil {
		result = "failed"
	}

	r.requests.Add(ctx, 1, attributes(tenant, "result", result))
	r.tokens.Add(ctx, int64(reply.InputTokens), attributes(tenant, "type", "input"))
	r.tokens.Add(ctx, int64(reply.OutputTokens), attributes(tenant, "type", "output"))

	return answer, err
}

func attributes(tenant, key, value string) metric.AddOption {
	return metric.WithAttributes(attribute.String("tenant", tenant), attribute.String(key, value))
}

func (q *queue) add(id string) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	switch {
	case slices.Contains(q.pending, id):
	case len(q.pending) >= maxQueued:
		return LimitError(fmt.Sprintf("%d requests to the language model are already waiting", maxQueued))
	default:
		q.pending = append(q.pending, id)
	}

	return nil
}

func (q *queue) has(id string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	return slices.Contains(q.pending, id)
}

func (q *queue) first() (id string, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.pending) == 0 {
		return "", false
	}

	return q.pending[0], true
}

func (q *queue) removeFirst() {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.pending = slices.Delete(q.pending, 0, 1)
}

func (q *queue) recordSent(t time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.sent = append(q.sent, t)
}

// sentSince counts the requests after a time, and forgets the others.
func (q *queue) sentSince(start time.Time) int {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.sent = slices.DeleteFunc(q.sent, func(t time.Time) bool { return !t.After(start) })

	return len(q.sent)
}

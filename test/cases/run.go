package cases

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// unknown is an error for a check or step that the harness does not implement.
type unknown string

// Error implements error.
func (u unknown) Error() string { return "the harness does not support " + string(u) }

// notExposed is an error for a value that the API does not provide.
type notExposed string

// Error implements error.
func (e notExposed) Error() string { return "the API does not expose " + string(e) }

// run is one execution of a case.
type run struct {
	scenario  *scenario
	server    *server
	transport transport
	results   []stepResult
}

type stepResult struct {
	responses     []response
	at            time.Time
	before, after ledger
}

// verdict is the result of a case.
type verdict struct {
	// Outcome is "preferred", "tolerated: why" or "failed".
	Outcome  string
	Failures []string
}

// execute runs the steps and checks the expectations.
func (r *run) execute(ctx context.Context) (verdict, error) {
	v := verdict{Outcome: "preferred"}
	for i, s := range r.scenario.steps() {
		if err := r.step(ctx, s); err != nil {
			return v, fmt.Errorf("step %d: %w", i+1, err)
		}

		for _, c := range r.scenario.Expect.Checks {
			if same(c["after"], i+1) {
				v.add(fmt.Sprintf("after %d: ", i+1), r.checkOutcome(ctx, c))
			}
		}
	}
	if r.scenario.Expect.Preferred != nil {
		r.choosePreferred(ctx, &v)
	}

	for _, key := range r.scenario.Expect.Forbidden {
		v.add("forbidden "+key+": ", r.assert(ctx, forbidden, key))
	}

	for _, key := range r.scenario.Expect.Invariants {
		v.add("invariant "+key+": ", r.assert(ctx, invariants, key))
	}
	if len(v.Failures) > 0 {
		v.Outcome = "failed"
	}
	return v, nil
}

// choosePreferred checks the preferred outcome and falls back to the first tolerated one that
// holds.
func (r *run) choosePreferred(ctx context.Context, v *verdict) {
	var best verdict
	best.add("", r.checkOutcome(ctx, r.scenario.Expect.Preferred))

	for _, other := range r.scenario.Expect.Tolerated {
		if len(best.Failures) == 0 {
			break
		}
		var t verdict
		if t.add("", r.checkOutcome(ctx, other)); len(t.Failures) == 0 {
			v.Outcome = fmt.Sprintf("tolerated: %s (preferred: %s)", other["why"], strings.Join(best.Failures, "; "))
			best = t
		}
	}

	v.Failures = append(v.Failures, best.Failures...)
}

// add records errs as failures.
func (v *verdict) add(prefix string, errs []error) {
	for _, err := range errs {
		v.Failures = append(v.Failures, prefix+err.Error())
	}
}

// step runs one step and records its result.
func (r *run) step(ctx context.Context, s step) (err error) {
	d := stepResult{at: time.Now()}
	if d.before, err = r.server.ledger(); err != nil {
		return err
	}

	switch s.Do {
	case "send_http", "send_grpc", "send_tcp":
		d.responses, err = r.send(ctx, s)
	case "drop_response": // simulates a client that ignores the response
	default:
		err = unknown("step " + s.Do)
	}
	if err != nil {
		return err
	}
	if err := r.server.drain(ctx); err != nil {
		return err
	}

	d.after, err = r.server.ledger()
	r.results = append(r.results, d)
	return err
}

func (r *run) last() stepResult { return r.results[len(r.results)-1] }

// responses returns the responses of all steps.
func (r *run) responses() []response {
	var all []response
	for _, d := range r.results {
		all = append(all, d.responses...)
	}
	return all
}

// queryTimeout limits how long accepted data may take to become visible in the API.
const queryTimeout = 30 * time.Second

// checkOutcome returns the failed checks of o.
func (r *run) checkOutcome(ctx context.Context, o outcome) []error {
	var failures []error
	for key, want := range o {
		switch key {
		case "why", "after", "notes":
			continue
		case "any_of":
			failures = append(failures, r.anyOf(ctx, want)...)
			continue
		case "invariants", "forbidden":
			table := map[string]map[string]assertion{"invariants": invariants, "forbidden": forbidden}[key]
			list, _ := want.([]any)
			for _, w := range list {
				failures = append(failures, r.assert(ctx, table, fmt.Sprint(w))...)
			}
			continue
		}

		check, known := responseChecks[key]
		if known {
			if err := check(r, want); err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", key, err))
			}
			continue
		}

		finding, known := queryChecks[key]
		if !known {
			failures = append(failures, unknown("check "+key))
			continue
		}

		failures = append(failures, r.await(ctx, key, want, finding)...)
	}
	slices.SortFunc(failures, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return failures
}

// await retries check until it passes, times out or returns only permanent errors.
func (r *run) await(ctx context.Context, key string, want any, check func(*run, any) []error) (failures []error) {
	_ = eventually(ctx, queryTimeout, func() error { // the failures are returned individually
		failures = nil
		retry := false
		for _, err := range check(r, want) {
			var notExposedErr notExposed
			var unknownErr unknown
			isPermanent := errors.As(err, &notExposedErr) || errors.As(err, &unknownErr)
			if !isPermanent {
				retry = true
			}

			failures = append(failures, fmt.Errorf("%s: %w", key, err))
		}
		if retry {
			return errors.Join(failures...)
		}
		return nil
	})
	return failures
}

func (r *run) anyOf(ctx context.Context, want any) []error {
	list, _ := want.([]any)
	var all []error
	for i, entry := range list {
		alternative, _ := entry.(map[string]any)
		failures := r.checkOutcome(ctx, alternative)
		if len(failures) == 0 {
			return nil
		}

		for _, err := range failures {
			all = append(all, fmt.Errorf("any_of %d: %w", i+1, err))
		}
	}
	return all
}

// assertion checks an invariant or forbidden behavior. argument is the text after "<=" in its key.
type assertion func(ctx context.Context, r *run, argument string) error

// assert runs the assertion that key selects from table.
func (r *run) assert(ctx context.Context, table map[string]assertion, key string) []error {
	name, argument, _ := strings.Cut(key, "<=")
	q, known := table[name]
	if !known {
		return []error{unknown("check " + key)}
	}
	if err := q(ctx, r, argument); err != nil {
		return []error{err}
	}
	return nil
}

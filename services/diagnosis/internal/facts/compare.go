package facts

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// Compare returns the facts for a ranking, with credentials masked. It widens a scope that matches nothing. until, if
// set, is the end of the telemetry to use.
func (r *Reader) Compare(ctx context.Context, q explain.Query, until time.Time) (out *explain.Comparison, err error) {
	err = r.run(ctx, func(ctx context.Context, in *reading) error {
		out, _, err = in.compareForRanking(ctx, q, Request{until: until})
		return err
	})

	return out, err
}

// compareForRanking completes a request with a query.
func (in *reading) compareForRanking(ctx context.Context, q explain.Query, req Request) (*explain.Comparison, *identity.Table, error) {
	req.Start = q.Period.Start.UTC()
	req.End = q.Period.End.UTC()
	req.Scope.Services = q.Services
	req.Scope.Routes = q.Routes
	req.Scope.IncludesSystem = q.IncludesSystem
	req.mayWiden = true
	req.isForRanking = true

	facts, table, err := in.compare(ctx, req)
	if err != nil {
		return nil, nil, err
	}

	return explain.NewComparison(q, &in.Input, facts, table), table, nil
}

// Evidence holds the input of an explanation, apart from its alerts, traces and Kubernetes reports.
type Evidence struct {
	Comparison *explain.Comparison
	Table      *identity.Table
	// Senders covers the time that the caller has asked for.
	Senders []diff.Sender
	// Rows has the summaries of the period and of its baseline.
	Rows     []*summary.Row
	Warnings []string
}

// Evidence is like Compare, but hides the telemetry after the end of around, and also reads the senders in that range. If the period has
// no summaries, the comparison has no facts.
func (r *Reader) Evidence(ctx context.Context, q explain.Query, around evidence.Range) (out *Evidence, err error) {
	err = r.run(ctx, func(ctx context.Context, in *reading) error {
		compared, table, err := in.compareForRanking(ctx, q, Request{until: around.End.UTC(), isSettled: true, Scope: diff.Scope{IncludesBackends: true}})
		isEmpty := status.Code(err) == codes.NotFound

		if err != nil && !isEmpty {
			return err
		}

		in.Senders, err = in.sendersAround(ctx, q.Period, around)
		in.warnOf("Replicas", err)

		if isEmpty {
			if table, err = in.identify(); err != nil {
				return err
			}

			compared = explain.NewComparison(q, &in.Input, nil, table)
		}

		out = &Evidence{Comparison: compared, Table: table, Senders: in.Senders, Rows: slices.Concat(in.Rows, in.BaselineRows), Warnings: in.warnings}

		return nil
	})

	return out, err
}

// sendersAround returns the senders in a range. Their windows are exact near a period, however long the range is.
func (in *reading) sendersAround(ctx context.Context, period, around evidence.Range) ([]diff.Sender, error) {
	near := align(summary.Range{Start: int64(around.Start), End: int64(min(around.End, period.Start.Add(2*evidence.MaxRollout)))})

	senders, err := in.sendersIn(ctx, near)
	if err != nil || near.End >= int64(around.End) {
		return senders, err
	}

	later, err := in.sendersIn(ctx, align(summary.Range{Start: near.End, End: int64(around.End)}))

	positions := map[identity.Sender]int{}
	for n, s := range senders {
		positions[s.Sender] = n
	}

	for _, s := range later {
		if n, isKnown := positions[s.Sender]; isKnown {
			senders[n].Windows = append(senders[n].Windows, s.Windows...)
		} else {
			senders = append(senders, s)
		}
	}

	return senders, err
}

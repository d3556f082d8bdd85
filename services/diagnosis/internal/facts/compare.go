package facts

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// rank returns the facts of a query, and the table of their entities. It widens a scope that matches nothing.
func (in *reading) rank(ctx context.Context, q explain.Query, until time.Time) ([]*fact.Fact, *identity.Table, error) {
	req := Request{
		Start: q.Period.Start.UTC(), End: q.Period.End.UTC(), until: until, isSettled: true, mayWiden: true, isForRanking: true,
		Scope: diff.Scope{Services: q.Services, Routes: q.Routes, IncludesSystem: q.IncludesSystem, IncludesBackends: true},
	}

	table, err := in.read(ctx, req)
	if err != nil {
		return nil, nil, err
	}

	facts, err := in.count(q, table)

	return facts, table, err
}

// count returns the facts of the telemetry that has been read.
func (in *reading) count(q explain.Query, table *identity.Table) ([]*fact.Fact, error) {
	in.Conditions = slices.Clone(q.Conditions)
	in.Affected = resolveAll(table, q.Affected)

	for n, c := range in.Conditions {
		in.Conditions[n].Entity = resolve(table, c.Entity)
	}

	nameRequestMetrics(table, in.Metrics, in.series)

	if q.IsChronic {
		in.Baseline = nil
		in.BaselineRows = nil
		in.BaselineCharges = nil
	}

	return widening(in, table, diff.Facts)
}

// resolve returns the ID that the entity of an alert has in a table. The table of detection may have another name for it.
func resolve(table *identity.Table, id string) string {
	found := table.Find(id)
	if len(found) != 1 {
		return id
	}
	if _, isAlias := found[0].Aliases[id]; !isAlias {
		return id
	}

	return found[0].ID()
}

func resolveAll(table *identity.Table, ids []string) (resolved []string) {
	for _, id := range ids {
		resolved = append(resolved, resolve(table, id))
	}

	return resolved
}

// nameRequestMetrics gives the metrics of requests the entities that detection gives them. described is parallel to metrics.
func nameRequestMetrics(table *identity.Table, metrics []diff.Metric, described []*series.Series) {
	namer := series.NewNamer(table, nil)

	for n, s := range described {
		if class := s.Meaning.Class; class != semantics.Latency && class != semantics.Errors && class != semantics.Traffic {
			continue
		}

		for _, named := range namer.Name([]series.Point{{Series: s}}) {
			metrics[n].Entity = named.Entity
			metrics[n].Peer = named.Peer
		}
	}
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

// Evidence returns the facts of a query for a ranking, with credentials masked. It hides the telemetry after the end of around, and
// also reads the senders in that range. If the period has no summaries, the comparison has only the facts of the conditions.
func (r *Reader) Evidence(ctx context.Context, q explain.Query, around evidence.Range) (out *Evidence, err error) {
	err = r.run(ctx, func(ctx context.Context, in *reading) error {
		facts, table, err := in.rank(ctx, q, around.End.UTC())
		isEmpty := status.Code(err) == codes.NotFound

		if err != nil && !isEmpty {
			return err
		}

		var compared *explain.Comparison
		if !isEmpty {
			compared = explain.NewComparison(q, &in.Input, facts, table)
		}

		in.Senders, err = in.sendersAround(ctx, q.Period, around)
		in.warnOf("Replicas", err)

		if isEmpty {
			if table, err = in.identify(); err != nil {
				return err
			}

			period := summary.Range{Start: int64(q.Period.Start), End: int64(q.Period.End)}
			if facts, err = diff.Facts(&diff.Input{Period: period, Conditions: q.Conditions, Affected: q.Affected}, table); err != nil {
				return err
			}

			compared = explain.NewComparison(q, &in.Input, facts, table)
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

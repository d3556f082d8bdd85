package api

import (
	"cmp"
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/logmining/prefixspan"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/sequence"
)

const (
	defaultMinShare = 0.05
	maxPatterns     = 10_000
	// maxMiningCalls limits the ListSequences calls that hold records in memory. Others wait.
	maxMiningCalls = 2
)

func (srv *server) ListSequences(ctx context.Context, in *logsv1.ListSequencesRequest) (*logsv1.ListSequencesResponse, error) {
	req, err := srv.parseSequences(in)
	if err != nil {
		return nil, err
	}

	t, err := srv.lookup(ctx)
	if t == nil {
		return &logsv1.ListSequencesResponse{}, err
	}

	select {
	case srv.miningSlots <- struct{}{}:
		defer func() { <-srv.miningSlots }()
	case <-ctx.Done():
		return nil, toStatus(ctx.Err())
	}
	t.ResolveTemplates(&req.Query)
	out, err := sequence.Mine(ctx, t.Records(), t, req)
	if err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

// parseSequences validates and converts a request. The error lists every invalid field.
func (srv *server) parseSequences(in *logsv1.ListSequencesRequest) (sequence.Request, error) {
	q, violations := srv.parseQuery(&logsv1.SearchLogsRequest{Service: in.GetService(), StartTime: in.GetStartTime(), EndTime: in.GetEndTime()})
	scope := cmp.Or(sequence.Scope(in.GetGroupBy()), sequence.Trace)
	if scope != sequence.Trace && scope != sequence.Session {
		violations.Add("group_by", fmt.Sprintf("must be trace or session, got %q", scope))
	}

	support, share := int(in.GetMinSupport()), in.GetMinShare()
	if support < 0 {
		violations.Add("min_support", fmt.Sprintf("must be at least 0, got %d", support))
	}
	if !(share >= 0 && share <= 1) {
		violations.Add("min_share", fmt.Sprintf("must be between 0 and 1, got %g", share))
	}
	if support == 0 && share == 0 {
		support, share = 2, defaultMinShare
	}

	length, err := pagination.Size(in.GetMaxLength(), 0, sequence.MaxLength)
	violations.Check("max_length", err)
	patterns, err := pagination.Size(in.GetMaxPatterns(), defaultPage, maxPatterns)
	violations.Check("max_patterns", err)
	return sequence.Request{Query: q, Scope: scope, MinShare: share, Options: prefixspan.Options{
		MinSupport: support, MaxLength: length, MaxPatterns: patterns, Closed: !in.GetAll(),
	}}, violations.Err()
}

package api

import (
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func (srv *server) ListTemplates(ctx context.Context, in *logsv1.ListTemplatesRequest) (*logsv1.ListTemplatesResponse, error) {
	var violations rpc.Violations
	violations.Check("service", checkLength(in.GetService(), maxService))
	violations.Check("min_severity_number", checkSeverity(in.GetMinSeverityNumber()))
	after, err := parseTime(in.GetFirstSeenAfter())
	violations.Check("first_seen_after", err)
	ids, err := parseTemplateIDs(in.GetIds())
	violations.Check("ids", err)
	size, token := pagination.Parse(&violations, in, defaultPage, maxPage)
	last, err := parseCursor(token)
	violations.Check("page_token", err)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	logs, err := srv.lookup(ctx)
	if logs == nil {
		return &logsv1.ListTemplatesResponse{}, err
	}

	rows := logs.LookupTemplates(ids, func(t *logsv1.LogTemplate) bool {
		return entity.MatchService(in.GetService(), t.GetServiceId()) &&
			t.GetMaxSeverityNumber() >= in.GetMinSeverityNumber() &&
			!t.GetFirstTime().AsTime().Before(after) &&
			last.precedes(t)
	})
	next := ""
	if len(rows) > size {
		rows = rows[:size]
		next = makeCursor(rows[size-1])
	}
	return &logsv1.ListTemplatesResponse{Templates: rows, NextPageToken: pagination.Encode(in, next)}, nil
}

func parseTemplateIDs(texts []string) ([]drain.ID, error) {
	if len(texts) > maxPage {
		return nil, fmt.Errorf("must have at most %d entries, got %d", maxPage, len(texts))
	}

	ids := make([]drain.ID, len(texts))
	for i, text := range texts {
		if err := ids[i].UnmarshalText([]byte(text)); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// cursor identifies the last template of a page. Counts grow between requests, so a template that
// overtakes the cursor is missed, but none is returned twice.
type cursor struct {
	set   bool
	count uint64
	id    string
}

func makeCursor(t *logsv1.LogTemplate) string {
	return strconv.FormatUint(t.GetCount(), 10) + " " + t.GetId()
}

func parseCursor(s string) (cursor, error) {
	if s == "" {
		return cursor{}, nil
	}

	count, id, _ := strings.Cut(s, " ")
	n, err := strconv.ParseUint(count, 10, 64)
	if _, e := hex.DecodeString(id); err != nil || e != nil || id == "" {
		return cursor{}, pagination.ErrInvalidToken
	}
	return cursor{set: true, count: n, id: id}, nil
}

func (c cursor) precedes(t *logsv1.LogTemplate) bool {
	switch {
	case !c.set:
		return true
	case t.GetCount() != c.count:
		return t.GetCount() < c.count
	}
	return t.GetId() > c.id
}

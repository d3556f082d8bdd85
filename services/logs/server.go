package logs

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/drain"
)

const (
	defaultPage = 100
	maxPage     = 1000
	maxContains = 1024
	maxAttrs    = 10
)

type server struct {
	logsv1.UnimplementedLogsServiceServer
	s *Service
}

// Register adds the LogsService to r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	logsv1.RegisterLogsServiceServer(r, &server{s: s})
}

func (v *server) SearchLogs(_ context.Context, in *logsv1.SearchLogsRequest) (*logsv1.SearchLogsResponse, error) {
	q, err := v.query(in)
	if err != nil {
		return nil, err
	}
	found, err := v.s.store.Search(q)
	if err != nil {
		return nil, toStatus(err)
	}
	return &logsv1.SearchLogsResponse{Logs: found.Logs, NextPageToken: pagination.Encode(in, found.Cursor)}, nil
}

// toStatus maps a store error to a gRPC status.
func toStatus(err error) error {
	var damage *blockstore.Damage
	switch {
	case errors.Is(err, ErrClosed):
		return rpc.Unavailable(time.Second, "logs service is shutting down")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return status.FromContextError(err).Err()
	case errors.Is(err, ErrNotFound):
		return status.Error(codes.NotFound, "log record not found")
	case errors.As(err, &damage):
		return status.Error(codes.DataLoss, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}

func (v *server) query(in *logsv1.SearchLogsRequest) (Query, error) {
	q, violations := v.parseQuery(in)
	return q, violations.Err()
}

// parseQuery converts a request to a query and collects its field violations.
func (v *server) parseQuery(in *logsv1.SearchLogsRequest) (q Query, violations rpc.Violations) {
	q = Query{Tenant: in.GetTenant(), Service: in.GetService(), MinSeverity: in.GetMinSeverityNumber(), ScanLimit: v.s.cfg.ScanLimit}
	var err error
	if in.GetTraceId() != "" {
		q.Trace, err = id.ParseTrace(in.GetTraceId())
		violations.Check("trace_id", err)
	}
	if in.GetSpanId() != "" {
		q.Span, err = id.ParseSpan(in.GetSpanId())
		violations.Check("span_id", err)
	}
	if n := len(in.GetAttribute()); n > maxAttrs {
		violations.Add("attribute", fmt.Sprintf("must have at most %d entries, got %d", maxAttrs, n))
	}
	for i, a := range in.GetAttribute() {
		key, value, ok := strings.Cut(a, "=")
		key, without := strings.CutSuffix(key, "!")
		if !ok || key == "" {
			violations.Add(fmt.Sprintf("attribute[%d]", i), fmt.Sprintf("must be key=value or key!=value, got %q", a))
		}
		if without {
			q.Without = append(q.Without, Attribute{key, value})
		} else {
			q.Attributes = append(q.Attributes, Attribute{key, value})
		}
	}
	if in.GetTemplateId() != "" {
		var t drain.ID
		err = t.UnmarshalText([]byte(in.GetTemplateId()))
		violations.Check("template_id", err)
		if err == nil {
			v.s.mu.Lock()
			q.Templates = v.s.catalog.resolve(q.Service, t)
			v.s.mu.Unlock()
		}
	}
	violations.Check("service", checkLength(in.GetService(), MaxServiceName))
	violations.Check("contains", checkLength(in.GetContains(), maxContains))
	q.Contains = strings.ToLower(in.GetContains())
	violations.Check("min_severity_number", checkSeverity(in.GetMinSeverityNumber()))
	q.From, err = parseTime(in.GetStartTime())
	violations.Check("start_time", err)
	q.Until, err = parseTime(in.GetEndTime())
	violations.Check("end_time", err)
	if !q.From.IsZero() && !q.Until.IsZero() && !q.From.Before(q.Until) {
		violations.Add("end_time", fmt.Sprintf("must be after start_time, got %s", q.Until.Format(time.RFC3339Nano)))
	}
	q.Limit, err = pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	q.Cursor, err = pagination.Decode(in, in.GetPageToken())
	if err == nil && q.Cursor != "" && len(q.Cursor) != CursorSize {
		err = pagination.ErrToken
	}
	violations.Check("page_token", err)
	return q, violations
}

func (v *server) ListTemplates(_ context.Context, in *logsv1.ListTemplatesRequest) (*logsv1.ListTemplatesResponse, error) {
	var violations rpc.Violations
	violations.Check("service", checkLength(in.GetService(), MaxServiceName))
	violations.Check("min_severity_number", checkSeverity(in.GetMinSeverityNumber()))
	after, err := parseTime(in.GetFirstSeenAfter())
	violations.Check("first_seen_after", err)
	size, err := pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	token, err := pagination.Decode(in, in.GetPageToken())
	violations.Check("page_token", err)
	last, err := parseCursor(token)
	violations.Check("page_token", err)
	if err := violations.Err(); err != nil {
		return nil, err
	}
	v.s.mu.Lock()
	rows := v.s.catalog.list(func(t *logsv1.LogTemplate) bool {
		return (in.GetService() == "" || t.GetService() == in.GetService()) &&
			t.GetMaxSeverityNumber() >= in.GetMinSeverityNumber() &&
			!t.GetFirstTime().AsTime().Before(after) &&
			last.precedes(t)
	})
	v.s.mu.Unlock()
	next := ""
	if len(rows) > size {
		rows = rows[:size]
		next = makeCursor(rows[size-1])
	}
	return &logsv1.ListTemplatesResponse{Templates: rows, NextPageToken: pagination.Encode(in, next)}, nil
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
		return cursor{}, pagination.ErrToken
	}
	return cursor{set: true, count: n, id: id}, nil
}

func (c cursor) precedes(t *logsv1.LogTemplate) bool {
	return !c.set || t.GetCount() < c.count || t.GetCount() == c.count && t.GetId() > c.id
}

func checkLength(s string, limit int) error {
	if len(s) > limit {
		return fmt.Errorf("must be at most %d bytes, got %d", limit, len(s))
	}
	return nil
}

func checkSeverity(n int32) error {
	if !ValidSeverity(n) {
		return fmt.Errorf("must be between 0 and %d, got %d", MaxSeverity, n)
	}
	return nil
}

// parseTime validates and converts a timestamp. It returns the zero time for nil.
func parseTime(t *timestamppb.Timestamp) (time.Time, error) {
	if t == nil {
		return time.Time{}, nil
	}
	if err := t.CheckValid(); err != nil {
		return time.Time{}, fmt.Errorf("must be between years 1 and 9999, got %d s %d ns", t.GetSeconds(), t.GetNanos())
	}
	return t.AsTime(), nil
}

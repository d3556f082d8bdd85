package clickhouse

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// row is a stored record.
type row struct {
	time, received int64
	id             logstore.RecordID
	service        string // ID
	stored         string // template ID
	logs           otlp.Logs
}

func (r *row) record() *otlp.LogRecord { return &r.logs.Records[0] }

func (r *row) decode(columns *clickhouse.Field, encoded []byte) error {
	request, err := columns.Decode(encoded)
	if err == nil {
		err = r.logs.Scan(request, otlp.LevelFraming)
	}
	if err != nil {
		return fmt.Errorf("decode stored log record: %w", err)
	}
	if n := len(r.logs.Records); n != 1 {
		return fmt.Errorf("decode stored log record: got %d records in one row", n)
	}
	return nil
}

func (r *row) cursor() string {
	return string(append(binary.BigEndian.AppendUint64(nil, ^uint64(r.time)), r.id[:]...))
}

// matches returns the current template and reports whether q selects it.
func (r *row) matches(q *logstore.Query) (template drain.ID, ok bool, err error) {
	template, err = resolve(q, r.service, r.stored)
	return template, err == nil && matchesTemplate(q, template), err
}

// read visits the latest version of each record among the first limit rows, newest first, and reports
// whether there may be more. Versions are adjacent, which is cheaper than FINAL. visit must not
// retain its argument.
func (s *Store) read(ctx context.Context, c clickhouse.SQL, limit int, visit func(*row) error) (more bool, err error) {
	var r row
	var id, previous string
	var encoded []byte
	rows := 0
	// The first sort key lets the server read in the order of the table and stop early.
	sql := fmt.Sprintf(`SELECT toUnixTimestamp64Nano(Timestamp), toUnixTimestamp64Nano(ReceiveTime), RecordId, ServiceId, TemplateId, %s
		FROM %s WHERE %s ORDER BY toStartOfFiveMinutes(Timestamp) DESC, Timestamp DESC, RecordId, Version DESC LIMIT %d`, s.provider.request.Row(), recordsTable, c.Text, limit)
	err = s.provider.query(ctx, sql, c.Args, []any{&r.time, &r.received, &id, &r.service, &r.stored, &encoded}, func() error {
		if rows++; id == previous {
			return nil
		}

		previous = id
		copy(r.id[:], id)
		if err := r.decode(s.provider.request, encoded); err != nil {
			return err
		}
		return visit(&r)
	})
	return rows == limit, err
}

func (s *Store) toAPI(r *row) (*logsv1.LogRecord, error) {
	log, err := logstore.APIRecord(&r.logs, r.record(), s.provider.entities.Resolve(&r.logs.Groups, 0), time.Unix(0, r.received))
	if err != nil {
		return nil, err
	}

	log.Id, log.Tenant, log.TemplateId = r.id.String(), s.tenant, r.stored
	log.Service, log.ServiceId = entity.ServiceName(r.service), r.service // may derive from another scope of the request
	return log, nil
}

// Record implements logstore.Store.
func (s *Store) Record(ctx context.Context, id logstore.RecordID) (log *logsv1.LogRecord, err error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}

	_, err = s.read(ctx, and(s.visible(), "RecordId = "+idValue, id.String()), 1, func(r *row) (err error) {
		if log, err = s.toAPI(r); err != nil {
			return err
		}
		return logstore.SetResourceAndScope(log, &r.logs, r.record())
	})
	if err == nil && log == nil {
		err = logstore.ErrNotFound
	}
	return log, err
}

// maxSearchRows limits the rows per query of a search.
const maxSearchRows = 20_000

// Search implements logstore.Store. ScanLimit bounds the rows that ClickHouse returns.
func (s *Store) Search(ctx context.Context, q logstore.Query) (page logstore.Page, err error) {
	where, err := s.where(ctx, &q)
	if err != nil {
		return page, err
	}

	var usedBytes int64

	cursor := q.Cursor
	full := false
	visit := func(r *row) error {
		_, ok, err := r.matches(&q)
		if ok && len(page.Logs) == q.Limit {
			full = true
		}
		if full || err != nil {
			return err
		}

		cursor = r.cursor()
		if !ok {
			return nil
		}

		log, err := s.toAPI(r)
		if err != nil {
			return err
		}

		page.Logs = append(page.Logs, log)
		usedBytes += logstore.RecordBytes(log)
		return membudget.Reserve(ctx, usedBytes)
	}

	for scanned, limit := 0, q.Limit+1; ; limit = min(4*limit, maxSearchRows) {
		c, err := after(where, cursor)
		if err != nil {
			return logstore.Page{}, err
		}

		more, err := s.read(ctx, c, limit, visit)
		if err != nil {
			return logstore.Page{}, fmt.Errorf("search logs: %w", err)
		}

		scanned += limit
		reachedScanLimit := more && scanned >= q.ScanLimit
		if full || reachedScanLimit {
			page.Cursor = cursor
			return page, nil
		}
		if !more {
			return page, nil
		}
	}
}

// Scan implements logstore.Store.
func (s *Store) Scan(ctx context.Context, q logstore.Query, visit func(logstore.ScannedRecord)) (complete bool, err error) {
	c, err := s.where(ctx, &q)
	if err == nil {
		c, err = after(c, q.Cursor)
	}
	if err != nil {
		return false, err
	}

	more, err := s.read(ctx, c, q.ScanLimit+1, func(r *row) error {
		template, ok, err := r.matches(&q)
		if ok {
			visit(logstore.ScannedRecord{Logs: &r.logs, Record: r.record(), Template: template, Time: r.time, Number: logstore.RecordNumber(r.id)})
		}
		return err
	})
	if err != nil {
		return false, fmt.Errorf("scan logs: %w", err)
	}
	return !more, nil
}

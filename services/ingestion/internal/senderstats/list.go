package senderstats

import (
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// ErrCursor is returned by List for an invalid or expired cursor.
var ErrCursor = errors.New("invalid or expired; request the first page again")

// Query selects a page of senders.
type Query struct {
	// Signal, Tenant and Service are optional filters. Service is a name or an ID.
	Signal          handoffv1.Signal
	Tenant, Service string
	// Shared adds the senders whose tenant is unknown.
	Shared bool
	// Cursor comes from the previous page. It is empty for the first page.
	Cursor string
	// Limit is the page size, at least 1.
	Limit int
}

func (q *Query) matches(r *row) bool {
	if q.Signal != handoffv1.Signal_SIGNAL_UNSPECIFIED && q.Signal != r.signal {
		return false
	}

	matchesTenant := q.Tenant == "" || q.Tenant == r.tenant
	matchesShared := q.Shared && r.tenant == ""
	if !matchesTenant && !matchesShared {
		return false
	}
	return entity.MatchService(q.Service, r.service)
}

func (q *Query) matchesAll(rows []*row) bool {
	for _, r := range rows {
		if !q.matches(r) {
			return false
		}
	}
	return true
}

// snapshots preserves the row order of paginated listings. Without it a client would miss senders
// that move to the front between pages.
type snapshots struct {
	latest uint64
	lists  [16][]*row // ring buffer indexed by snapshot number
}

// List returns a page of senders, most recently active first, and the next cursor ("" on the last
// page). Membership and order are fixed by the first page, while the counters are current. Only the
// last 16 multi-page listings stay valid; older cursors return ErrCursor.
func (t *Tracker) List(now time.Time, q Query) (page []*ingestionv1.Sender, next string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	rows, list, at, err := t.selectRows(&q)
	if err != nil {
		return nil, "", err
	}

	for _, r := range rows[at:min(at+q.Limit, len(rows))] {
		page = append(page, r.proto(now, t.delivery[r.signal]))
	}

	at += len(page)
	if at == len(rows) {
		return page, "", nil
	}
	if list == 0 {
		list = t.snapshots.add(rows)
	}
	return page, fmt.Sprintf("%d.%d", list, at), nil
}

// selectRows returns the rows of a listing, its snapshot number (0 if new) and the page offset.
func (t *Tracker) selectRows(q *Query) (rows []*row, list uint64, at int, err error) {
	if q.Cursor != "" {
		if n, err := fmt.Sscanf(q.Cursor, "%d.%d", &list, &at); n != 2 || err != nil {
			return nil, 0, 0, fmt.Errorf("cursor %q: %w", q.Cursor, ErrCursor)
		}
		if kept := uint64(len(t.snapshots.lists)); list <= t.snapshots.latest && t.snapshots.latest-list < kept {
			rows = t.snapshots.lists[list%kept]
		}

		// Clients can forge the cursor of a listing that belongs to another tenant.
		if !q.matchesAll(rows) || at < 0 || at >= len(rows) {
			return nil, 0, 0, fmt.Errorf("cursor %q: %w", q.Cursor, ErrCursor)
		}
		return rows, list, at, nil
	}

	for _, r := range t.recentRows() {
		if q.matches(r) {
			rows = append(rows, r)
		}
	}
	return rows, 0, 0, nil
}

func (s *snapshots) add(rows []*row) uint64 {
	s.latest++
	s.lists[s.latest%uint64(len(s.lists))] = rows
	return s.latest
}

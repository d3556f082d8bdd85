package logs

import (
	"context"
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/groupby"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/drain"
)

// ErrNotFound says that the store holds no such record.
var ErrNotFound = errors.New("not found")

// Store keeps log records, the templates mined from them, and how far the batches of their senders are applied. Its methods may be
// called by many goroutines.
type Store interface {
	// Recover gives what earlier commits left, for the miners to go on from.
	Recover() (Recovered, error)
	// Commit makes all of c durable, or nothing of it; after an error it may be tried again.
	Commit(c *Commit) error
	// Record gives a record whole, with its resource and scope. The error is ErrNotFound without one, and an archive.Damage if it cannot
	// be read any more.
	Record(r RecordID) (*logsv1.LogRecord, error)
	// Search gives a page of records, newest first.
	Search(q Query) (Page, error)
	// Aggregate counts the records that match q by groups; Limit, Scan and Cursor do not count. It uses all processors, one call after
	// the other, until ctx ends.
	Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error)
	// Retain deletes the records from before the given time, and while there are more than maxBytes on disk also those that were stored
	// first, many at once. It tells of how many the room is free.
	Retain(before time.Time, maxBytes int64) (records int, err error)
	// Delete deletes all records that a tenant has in the store when it is called, and tells how many these are.
	Delete(ctx context.Context, tenant string) (records int, err error)
	// Size tells of how many records there is something on disk, and how many bytes they take there.
	Size() (records, bytes int64)
	// Close ends the store; every later call is an error.
	Close() error
}

// Commit is what some batches change.
type Commit struct {
	// Time of the commit.
	Time    time.Time
	Batches []Batch
	// Templates holds those that changed, Removed those that are gone, by service.
	Templates map[string][]drain.Template
	Removed   map[string][]drain.ID
	// Marks holds the last applied position of each sender that pushed.
	Marks map[string]uint64
}

// Batch is records that came together.
type Batch struct {
	// Tenant that sent them; empty: not known.
	Tenant   string
	Received time.Time
	// Logs has the records, and Templates the template of each.
	Logs      *otlp.Logs
	Templates []drain.ID
}

// Recovered is what Recover gives.
type Recovered struct {
	Templates map[string][]drain.Template
	Marks     map[string]uint64
}

// RecordID names a record for as long as it is stored.
type RecordID = id.Trace

// Query selects records; a zero field selects all.
type Query struct {
	Tenant, Service string
	Trace           id.Trace
	Span            id.Span
	Templates       []drain.ID // any of them
	MinSeverity     int32
	// Attributes that the record, its resource or its scope has, all of them.
	Attributes []Attribute
	// Without has those that neither the record nor its resource or scope has.
	Without []Attribute
	// Contains is a part of the body's text, in lower case.
	Contains string
	// Bounds of the time, [From, Until).
	From, Until time.Time
	// Limit is how many records a page has at most, Scan at how many a call looks, about.
	Limit, Scan int
	// Cursor of the page before.
	Cursor string

	stored uint64 // only of the first so many records; 0: of all
}

// Attribute is a key and a value as text.
type Attribute struct{ Key, Value string }

// Page is a part of a search's result.
type Page struct {
	Logs []*logsv1.LogRecord
	// Cursor to go on from; empty at the end. A page may have a cursor and few or no records: a call looks at a bounded number.
	Cursor string
}

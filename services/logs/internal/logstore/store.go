// Package logstore defines the log storage interface and the record fields that queries use.
package logstore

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

// ErrNotFound is returned for a record that does not exist or was deleted.
var ErrNotFound = errors.New("not found")

// ErrClosed is returned by operations on a closed store.
var ErrClosed = errors.New("store is closed")

// MaxGroups limits the distinct groups of an aggregation.
const MaxGroups = 10_000

// CursorSize is the length of a non-empty Page.Cursor: an inverted timestamp and a record ID.
const CursorSize = 8 + len(RecordID{})

// Store persists log records, templates and the last applied position of each sender.
// Implementations are safe for concurrent use.
type Store interface {
	// Recover returns the committed templates and positions.
	Recover() (Recovered, error)
	// Commit writes c atomically and durably. A failed commit may be retried.
	Commit(c *Commit) error
	// Record returns a record with its resource and scope. It returns ErrNotFound if there is none,
	// or a blockstore corruption error if it is unreadable.
	Record(r RecordID) (*logsv1.LogRecord, error)
	// Search returns one page of records, newest first.
	Search(q Query) (Page, error)
	// Aggregate counts matching records by group, ignoring Limit, ScanLimit and Cursor. Each call
	// uses all CPUs, so concurrent calls are serialized.
	Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error)
	// Retain deletes records older than before, then deletes in insertion order until at most
	// maxBytes remain. It returns the number of records whose space was reclaimed.
	Retain(before time.Time, maxBytes int64) (records int, err error)
	// Delete deletes the tenant's existing records and returns their number.
	Delete(ctx context.Context, tenant string) (records int, err error)
	// Size returns the number and size of the records on disk.
	Size() (records, bytes int64)
	// Close closes the store. Later operations return ErrClosed.
	Close() error
}

// Commit is the set of changes caused by a group of batches.
type Commit struct {
	Time    time.Time
	Batches []Batch
	// Templates and Removed hold the updated and deleted templates, by service.
	Templates map[string][]drain.Template
	Removed   map[string][]drain.ID
	// Positions holds the last applied position of each sender in this commit.
	Positions map[string]uint64
}

// Batch holds the records of one export request.
type Batch struct {
	// Tenant is empty if unknown.
	Tenant   string
	Received time.Time
	// Logs holds the records. Templates is parallel to Logs.Records.
	Logs      *otlp.Logs
	Templates []drain.ID
}

// Recovered is the state that ingestion resumes from after a restart.
type Recovered struct {
	Templates map[string][]drain.Template
	Positions map[string]uint64
}

// RecordID identifies a stored record.
type RecordID = id.Trace

// Query selects records. Zero-valued filters match everything.
type Query struct {
	Tenant, Service string
	Trace           id.Trace
	Span            id.Span
	Templates       []drain.ID // matches any
	MinSeverity     int32
	// Attributes must all be present on the record, its resource or its scope.
	Attributes []Attribute
	// Without lists attributes that must be absent from the record, its resource and its scope.
	Without []Attribute
	// Contains is a lower-case substring of the body, matched case-insensitively.
	Contains string
	// From and Until define the time range [From, Until).
	From, Until time.Time
	// Limit is the page size. ScanLimit approximately bounds the records scanned per call.
	Limit, ScanLimit int
	// Cursor is the previous page's Cursor.
	Cursor string
}

// Attribute is a key and the string form of its value.
type Attribute struct{ Key, Value string }

// Page is one page of search results.
type Page struct {
	Logs []*logsv1.LogRecord
	// Cursor resumes the search and is empty on the last page. Because scans are bounded, a page
	// with a cursor may be short or empty.
	Cursor string
}

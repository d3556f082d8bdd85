// Package logstore defines the log storage interface and the record fields that queries use.
package logstore

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"time"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/logmining/novelty"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/groupby"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/lineage"
)

// ErrNotFound is returned for a record that does not exist or was deleted.
var ErrNotFound = errors.New("not found")

// ErrClosed is returned by operations on a closed store.
var ErrClosed = errors.New("store is closed")

// MaxGroups limits the distinct groups of an aggregation.
const MaxGroups = 10_000

// MaxDigests is the number of recent requests of a tenant whose repetition is detected.
const MaxDigests = 1 << 16

// CursorSize is the length of a non-empty Page.Cursor: an inverted timestamp and a record ID.
const CursorSize = 8 + len(RecordID{})

// Provider opens one Store per tenant.
type Provider interface {
	// ID identifies this set of stores. It is stable across restarts.
	ID() string
	// Tenants returns the tenants that have a store.
	Tenants() ([]string, error)
	// Open opens or creates the store of a tenant.
	Open(tenant string) (Store, error)
}

// Reader queries the records of one tenant.
type Reader interface {
	// Record returns a record with its resource and scope. It returns ErrNotFound if there is none,
	// or a blockstore corruption error if it is unreadable.
	Record(ctx context.Context, r RecordID) (*logsv1.LogRecord, error)
	// Search returns one page of records, newest first.
	Search(ctx context.Context, q Query) (Page, error)
	// Scan visits matching records, roughly newest first. It returns false if it stopped at ScanLimit.
	Scan(ctx context.Context, q Query, visit func(ScannedRecord)) (complete bool, err error)
	// Aggregate counts matching records by group, ignoring Limit, ScanLimit and Cursor.
	Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error)
}

// Records is the record storage of one tenant.
type Records interface {
	Reader
	// Retain deletes records received before the given time, then deletes in insertion order until
	// at most maxBytes remain on the local disk. It returns the number of records whose space was
	// reclaimed. The others can reappear after a restart, until the next call.
	Retain(before time.Time, maxBytes int64) (records int, err error)
	// NextNumber returns a lower bound of the record numbers of the next commit. It does not block.
	NextNumber() uint64
	// Size returns the number and size of the records on the local disk.
	Size() (records, bytes int64)
	// Contents describes the records on the local disk, to which the size limit of Retain applies.
	Contents(now time.Time) diskspace.Contents
}

// LocalState is the state of one tenant that a replica keeps on its own disk.
type LocalState interface {
	increments.Outbox
	// Recover returns the committed state.
	Recover() (Recovered, error)
}

// Store persists the records, templates, outbox and checkpoint of one tenant. Implementations are
// safe for concurrent use.
type Store interface {
	Records
	LocalState
	// Commit writes c durably. After a failure, the caller recovers and commits the batches that are
	// not covered by the stored positions. No record is then returned or counted twice.
	Commit(ctx context.Context, c *Commit) error
	// Clear removes all records, templates and hashes from disk and returns the number of records.
	// It keeps the checkpoint, positions and outbox, which contain no log text.
	Clear(ctx context.Context) (records int, err error)
	// Close closes the store. Later operations return ErrClosed.
	Close() error
}

// Commit is the set of changes caused by a group of batches.
type Commit struct {
	Time    time.Time
	Batches []Batch
	// Templates and Removed hold the updated and deleted templates, by service ID.
	Templates map[string][]drain.Template
	Removed   map[string][]drain.ID
	// Histories holds the histories to replace, by service ID.
	Histories map[string]History
	// Activity holds the rates of Templates, by service ID. Only a SharedStore uses it.
	Activity map[string]Activity
	// Positions holds the last applied position of each sender in this commit.
	Positions map[string]uint64
	// Digests holds hashes of the requests. The store keeps the last MaxDigests.
	Digests []uint64
	// Fingerprints holds the groups to add, and ExpiredFingerprints the IDs of those to delete then.
	Fingerprints        []Fingerprints
	ExpiredFingerprints []uint64
	// Outbox holds the entries to append to the outbox.
	Outbox     []increments.Entry
	Checkpoint Checkpoint
}

// History is the state of one miner other than its templates.
type History struct {
	Lineage map[drain.ID]lineage.Entry
	Warmup  novelty.Warmup
}

// Fingerprints holds the hashes of the records stored from one request.
type Fingerprints struct {
	ID       uint64 // increases with each group
	Received time.Time
	Hashes   []uint64
}

// Checkpoint is the state that each commit replaces.
type Checkpoint struct {
	// Source identifies the outbox, and Sequence is the number of its last entry.
	Source   string
	Sequence uint64
	Ledger   Ledger
	// Epoch identifies the last Clear of a SharedStore that this replica has applied.
	Epoch uint64
}

// Ledger counts records. The fields are documented in logsv1.GetLedgerResponse.
type Ledger struct {
	Received, Stored     uint64
	Discarded, Uncounted map[string]uint64
}

// Clone returns a deep copy whose maps are not nil.
func (l Ledger) Clone() Ledger {
	c := Ledger{l.Received, l.Stored, map[string]uint64{}, map[string]uint64{}}
	maps.Copy(c.Discarded, l.Discarded)
	maps.Copy(c.Uncounted, l.Uncounted)
	return c
}

// Batch holds the records of one export request.
type Batch struct {
	// Sender and Position locate the request in the WAL.
	Sender   string
	Position uint64
	Received time.Time
	// Logs holds the records. Templates is parallel to Logs.Records.
	Logs      *otlp.Logs
	Templates []drain.ID
	// Indexes holds the index of each record in the request. It is nil if none was removed.
	Indexes []int
}

// Recovered is the state that ingestion resumes from after a restart.
type Recovered struct {
	Templates    map[string][]drain.Template
	Histories    map[string]History
	Positions    map[string]uint64
	Digests      []uint64       // oldest first
	Fingerprints []Fingerprints // oldest first
	Checkpoint   Checkpoint
}

// ScannedRecord is a view of a stored record. Its pointers are valid only during the callback.
type ScannedRecord struct {
	Logs     *otlp.Logs
	Record   *otlp.LogRecord
	Template drain.ID
	Time     int64  // see Timestamp
	Number   uint64 // orders records with equal times by arrival
}

// RecordID identifies a stored record.
type RecordID = id.Trace

// RecordNumber returns the sequence number of a record.
func RecordNumber(r RecordID) uint64 { return ^binary.BigEndian.Uint64(r[:]) }

// Query selects records. Zero-valued filters match everything.
type Query struct {
	Service     string // see entity.MatchService
	Trace       id.Trace
	Span        id.Span
	MinSeverity int32
	// Templates, unless empty, must contain the result of Resolve. Merged must be set if their records may
	// be stored under other IDs, which disables the index.
	Templates []drain.ID
	Merged    bool
	// Resolve, if set, returns the template by which a record is filtered, grouped and scanned. It
	// must be safe for concurrent use.
	Resolve func(serviceID string, stored drain.ID, number uint64) drain.ID
	// Attributes must all be present on the record, its resource or its scope; see filter.Record.HasText.
	Attributes []Attribute
	// Without lists attributes that must be absent from the record, its resource and its scope.
	Without []Attribute
	// Filter must be satisfied by the record. Its severity number is SeverityRank.
	Filter filter.Expr
	// Contains is a substring of the body after fold.Lower, matched case-insensitively.
	Contains string
	// FilterText is a lower-case string that Filter requires in the body or in a string attribute of the
	// record, in any case. It only speeds up the search.
	FilterText string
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

package summary

import (
	"bytes"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
)

const (
	// PartitionLength is the event time for which a writer sends a key once.
	PartitionLength = 10 * time.Minute
	// maxKeys is the number of keys that a writer may have for a tenant in one partition. Further keys
	// keep only their service, role and outcome.
	maxKeys = 40_000
	// maxErrorKeys replaces maxKeys for the keys of errors.
	maxErrorKeys = 50_000
	// maxRememberedKeys is the size of all dictionaries above which a flush releases them.
	maxRememberedKeys = 1 << 19
	// maxIdleFlushes is the number of flushes after which an unused dictionary is released.
	maxIdleFlushes = 512

	// minNanos gives the shortest durations one bucket, which keeps the histograms small.
	minNanos = uint64(50 * time.Microsecond)

	none = -1
)

// PartitionOf returns the number of the partition that contains a window.
func PartitionOf(window int64) int64 { return (window - 1) / PartitionLength.Milliseconds() }

// Series is a handle of a key. Callers keep it to avoid hashing the key for every observation. It must be
// used with only one Accumulator.
type Series struct {
	tenant, key string
	hash        uint64
	traits      traits

	// row is the position of the row for window. It is valid if round is the current one.
	round  uint64
	window int64
	row    int32
}

// traits holds the properties of a key that determine its example and its part in Totals.
type traits struct {
	isEntry, isError, isStalled, isOK, prefersLongest bool
}

// NewSeries returns a handle.
func NewSeries(tenant string, k *Key) *Series {
	encoded := string(k.append(make([]byte, 0, 512)))
	isSource := k.Flags&Origin != 0 || k.Role == Log

	return &Series{
		tenant: tenant, key: encoded, hash: xxhash.Sum64String(encoded),
		traits: traits{
			isEntry:        k.Measure == Duration && k.Flags&(Entry|Waits) == Entry,
			isError:        k.Measure == SelfTime && isSource && k.Outcome >= Rejected,
			isStalled:      k.Measure == Stalled,
			isOK:           k.Outcome == OK,
			prefersLongest: k.prefersLongest(),
		},
	}
}

func (k *Key) prefersLongest() bool { return k.Outcome == OK && k.Role != Log }

// tenantTime identifies a window or a partition of a tenant.
type tenantTime struct {
	tenant string
	time   int64
}

// dictionary numbers the keys of one partition.
type dictionary struct {
	// id is unique for its writer, tenant and partition. It is 0 until the first flush.
	id      uint64
	numbers map[uint64]uint32 // by Series.hash
	unsent  []string
	// latestRows has the position of the latest row of each key, which may be from an earlier round.
	latestRows []int32
	lastRound  uint64
}

// pendingWindow lists the rows of one window since the last flush.
type pendingWindow struct {
	tenantTime
	index      int32
	dictionary *dictionary
	rows       []int32
}

type pendingRow struct {
	window int32
	number uint32
	// previous is the row of the same key in another window.
	previous int32
	// lastObservation is the start of a linked list.
	lastObservation int32
	micros          float64
	exampleTrace
	traits traits
}

type observation struct {
	bucket, previous int32
	weight           float64
}

// Accumulator sums observations until Flush. The zero value is ready to use. It is not safe for concurrent use.
//
// Later blocks refer to the keys in earlier ones. If the result of a flush is discarded, the Accumulator
// and its series must be discarded too.
type Accumulator struct {
	flushes      uint64
	dictionaries map[tenantTime]*dictionary

	windows      []*pendingWindow
	byTime       map[tenantTime]*pendingWindow
	latest       *pendingWindow
	rows         []pendingRow
	observations []observation

	encoder encoder
}

// Observe adds a duration in nanoseconds, which is rounded to microseconds. A negative weight retracts an
// earlier observation. trace may be zero.
func (a *Accumulator) Observe(s *Series, window int64, nanos uint64, weight float64, trace id.Trace) {
	r := a.row(s, window)
	r.micros += weightedMicros(nanos, weight)

	a.addBucket(r, exphist.Index(max(nanos, minNanos), Scale), weight)

	if !math.Signbit(weight) {
		r.offer(trace, nanos, r.traits.prefersLongest)
	}
}

func weightedMicros(nanos uint64, weight float64) float64 { return float64((nanos+500)/1000) * weight }

// row returns a row, which is valid until the next call.
func (a *Accumulator) row(s *Series, window int64) *pendingRow {
	if s.round != a.flushes+1 || s.window != window {
		s.row = a.findRow(s, window)
		s.round = a.flushes + 1
		s.window = window
	}

	return &a.rows[s.row]
}

func (a *Accumulator) addBucket(r *pendingRow, bucket int, weight float64) {
	if last := r.lastObservation; last != none && a.observations[last].bucket == int32(bucket) {
		a.observations[last].weight += weight
		return
	}

	a.observations = append(a.observations, observation{bucket: int32(bucket), previous: r.lastObservation, weight: weight})
	r.lastObservation = int32(len(a.observations) - 1)
}

// exampleTrace is the example of some observations.
type exampleTrace struct {
	example      id.Trace
	exampleNanos uint64
}

// offer keeps the trace with the longest observation, or else the lowest trace ID. It ignores the zero ID.
func (e *exampleTrace) offer(trace id.Trace, nanos uint64, prefersLongest bool) {
	var isPreferred bool

	switch {
	case trace.IsZero():
	case prefersLongest:
		isPreferred = nanos >= e.exampleNanos
	default:
		isPreferred = e.example.IsZero() || compareTraces(trace, e.example) < 0
	}

	if isPreferred {
		e.example = trace
		e.exampleNanos = nanos
	}
}

func compareTraces(a, b id.Trace) int { return bytes.Compare(a[:], b[:]) }

// findRow returns the position of a row, which it adds if necessary.
func (a *Accumulator) findRow(s *Series, window int64) int32 {
	w := a.findWindow(tenantTime{s.tenant, window})
	number := w.dictionary.number(s)

	latest := w.dictionary.latestRows[number]
	if !a.isRowOf(latest, w.dictionary, number) {
		latest = none
	}

	for i := latest; i != none; i = a.rows[i].previous {
		if a.rows[i].window == w.index {
			return i
		}
	}

	added := int32(len(a.rows))
	a.rows = append(a.rows, pendingRow{window: w.index, number: number, previous: latest, lastObservation: none, traits: s.traits})
	w.rows = append(w.rows, added)
	w.dictionary.latestRows[number] = added

	return added
}

// isRowOf reports whether a position has a row of the given key in the current round.
func (a *Accumulator) isRowOf(position int32, d *dictionary, number uint32) bool {
	if int(position) >= len(a.rows) {
		return false
	}

	r := &a.rows[position]

	return r.number == number && a.windows[r.window].dictionary == d
}

func (a *Accumulator) findWindow(key tenantTime) *pendingWindow {
	if a.latest != nil && a.latest.tenantTime == key {
		return a.latest
	}
	if a.byTime == nil {
		a.byTime = map[tenantTime]*pendingWindow{}
		a.dictionaries = map[tenantTime]*dictionary{}
	}

	w := a.byTime[key]
	if w == nil {
		partition := tenantTime{key.tenant, PartitionOf(key.time)}
		if a.dictionaries[partition] == nil {
			a.dictionaries[partition] = &dictionary{numbers: map[uint64]uint32{}}
		}

		w = &pendingWindow{tenantTime: key, index: int32(len(a.windows)), dictionary: a.dictionaries[partition]}
		w.dictionary.lastRound = a.flushes
		a.byTime[key] = w
		a.windows = append(a.windows, w)
	}

	a.latest = w

	return w
}

// number returns the number of the key of s, or of its overflow key. A dictionary only grows, so a
// retraction has the same number as the observation that it retracts.
func (d *dictionary) number(s *Series) uint32 {
	if number, ok := d.numbers[s.hash]; ok {
		return number
	}

	limit := maxErrorKeys
	if s.traits.isOK {
		limit = maxKeys
	}

	if len(d.numbers) >= limit {
		key, _ := parseKey(s.key)
		overflow := key.overflow()

		s = NewSeries(s.tenant, &overflow)
		if number, ok := d.numbers[s.hash]; ok {
			return number
		}
	}

	number := uint32(len(d.numbers))
	d.numbers[s.hash] = number
	d.unsent = append(d.unsent, s.key)
	d.latestRows = append(d.latestRows, 0)

	return number
}

// Flush empties the accumulator and returns its contents. Keys precede the rows that refer to them. sequence
// must be positive, and higher than in each earlier call of the same writer that returned blocks.
func (a *Accumulator) Flush(sequence uint64) (blocks []Block) {
	for _, w := range a.windows {
		if w.dictionary.id == 0 {
			w.dictionary.id = sequence
		}

		blocks = appendKeyBlocks(blocks, w)
		blocks = append(blocks, Block{Tenant: w.tenant, Partition: PartitionOf(w.time), Window: w.time, Data: a.encodeWindow(w)})
	}

	a.reset()

	return blocks
}

func (a *Accumulator) reset() {
	// releaseInterval is the number of flushes after which buffers shrink again.
	const releaseInterval = 32

	a.flushes++
	a.windows = nil
	a.latest = nil
	a.rows = a.rows[:0]
	a.observations = a.observations[:0]
	clear(a.byTime)

	if a.flushes%releaseInterval == 0 {
		a.rows = nil
		a.observations = nil
		a.encoder = encoder{}
	}

	keys := 0

	for partition, d := range a.dictionaries {
		keys += len(d.numbers)
		if a.flushes-d.lastRound > maxIdleFlushes {
			delete(a.dictionaries, partition)
		}
	}

	if keys > maxRememberedKeys {
		clear(a.dictionaries)
	}
}

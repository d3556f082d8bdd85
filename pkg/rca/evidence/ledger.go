package evidence

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
)

// Part is the way in which an owner takes part in a request. See package spanseries.
type Part string

// The parts.
const (
	PartSelf       Part = "self"
	PartTransit    Part = "transit"
	PartPool       Part = "pool"
	PartQueue      Part = "queue"
	PartDependency Part = "dependency"
)

// Entry is an operation that someone waits for, with its part of the request ledger. All columns of an
// entry and of its charges are parallel to Times.
type Entry struct {
	Entity    string `json:"entity"`
	Operation string `json:"operation,omitempty"`
	// Kind is the OTLP span kind.
	Kind uint8 `json:"kind,omitempty"`
	// Metric identifies the request metric from which package meter has derived the entry. It is empty in a snapshot.
	Metric string `json:"-"`
	// Times has the ends of the windows with any request, in increasing order.
	Times []Time `json:"times"`
	// Requests omits probes and rejected requests. Timed is the part that succeeded and does not wait
	// by design.
	Requests []float64 `json:"requests"`
	Timed    []float64 `json:"timed"`
	// Durations divides Timed into buckets, which may repeat an index. Older bundles do not have it.
	Durations [][]Bucket `json:"durations,omitempty"`
	// Charges is sorted by owner, part and client.
	Charges []Charge `json:"charges,omitempty"`
}

// The buckets of durations range from 0.1 ms to about an hour. The first and the last have no outer bound.
const (
	BucketsPerOctave     = 4
	MinBucket, MaxBucket = -13 * BucketsPerOctave, 12 * BucketsPerOctave
)

// Bucket counts the requests whose duration is above that of the previous index, and at most
// 2^(Index/BucketsPerOctave) seconds.
type Bucket struct {
	Index int32   `json:"index"`
	Count float64 `json:"count"`
	// Abandoned is true if the clients of these requests left before the response.
	Abandoned bool `json:"abandoned,omitempty"`
}

// Charge is the part of an entry that one owner is responsible for.
type Charge struct {
	Owner     string     `json:"owner"`
	OwnerKind EntityKind `json:"ownerKind"`
	Part      Part       `json:"part"`
	// Client is the entity that waited for the owner. It is empty for PartSelf.
	Client string `json:"client,omitempty"`
	// Seconds and Calls are those of the timed requests.
	Seconds []float64 `json:"seconds"`
	Calls   []float64 `json:"calls"`
	// FailedSeconds and FailedCalls are those of the failed requests, whoever failed them.
	FailedSeconds []float64 `json:"failedSeconds"`
	FailedCalls   []float64 `json:"failedCalls"`
	// These count the requests for whose outcome the owner is responsible.
	Failed     []float64 `json:"failed"`
	Degraded   []float64 `json:"degraded"`
	Rejected   []float64 `json:"rejected"`
	Unfinished []float64 `json:"unfinished"`
}

// Columns returns pointers to all columns of c.
func (c *Charge) Columns() []*[]float64 {
	return []*[]float64{&c.Seconds, &c.Calls, &c.FailedSeconds, &c.FailedCalls, &c.Failed, &c.Degraded, &c.Rejected, &c.Unfinished}
}

// IsUsed reports whether any request of a window reached the owner of c or was charged to it.
func (c *Charge) IsUsed(window int) bool {
	return c.Calls[window]+c.FailedCalls[window]+c.Failed[window]+c.Rejected[window]+c.Unfinished[window] > 0
}

// Name returns the service and the operation of e for display.
func (e *Entry) Name() string {
	if e.Operation == "" {
		return entity.ServiceName(e.Entity)
	}
	return entity.ServiceName(e.Entity) + " (" + e.Operation + ")"
}

// Sum adds up the values of a column of e in the given ranges, which must not overlap.
func (e *Entry) Sum(column []float64, ranges ...Range) (sum float64) {
	times := Series{Times: e.Times}
	for _, r := range ranges {
		from, to := times.Bounds(r)
		for _, v := range column[from:to] {
			sum += v
		}
	}
	return sum
}

// OwnWork returns the charge of a service with the part PartSelf, or nil if e has none.
func (e *Entry) OwnWork(service string) *Charge {
	for i := range e.Charges {
		if c := &e.Charges[i]; c.Owner == service && c.Part == PartSelf {
			return c
		}
	}
	return nil
}

// Forwards reports whether the service of e passes all its time on to other services, as a proxy without client spans
// does. It counts as charged, because the ledger has its requests.
func (e *Entry) Forwards() bool {
	isOwnCall := func(c Charge) bool { return c.Client == e.Entity && c.OwnerKind == Service }

	return e.Kind == otlp.KindServer && e.OwnWork(e.Entity) == nil && slices.ContainsFunc(e.Charges, isOwnCall)
}

// Reached returns an owner and everything that it waits for in e, directly or through others.
func (e *Entry) Reached(owner string) []string {
	reached := []string{owner}
	for i := 0; i < len(reached); i++ {
		for j := range e.Charges {
			c := &e.Charges[j]
			if c.Client == reached[i] && c.Part != PartQueue && !slices.Contains(reached, c.Owner) {
				reached = append(reached, c.Owner)
			}
		}
	}
	return reached
}

// LedgerEnd returns the time up to which the request ledger of s is complete.
func (s *Snapshot) LedgerEnd() (end Time) {
	for i := range s.Entries {
		if times := s.Entries[i].Times; len(times) > 0 {
			end = max(end, times[len(times)-1])
		}
	}

	if s.Complete != 0 {
		return min(end, s.Complete)
	}
	return end
}

func (e *Entry) validate() error {
	if err := (&Series{Times: e.Times, Values: e.Requests}).validate(); err != nil {
		return err
	}

	if len(e.Durations) != 0 && len(e.Durations) != len(e.Times) {
		return fmt.Errorf("durations: must have 0 or %d elements, got %d", len(e.Times), len(e.Durations))
	}

	columns := []*[]float64{&e.Timed}
	for i := range e.Charges {
		columns = append(columns, e.Charges[i].Columns()...)
	}

	for _, column := range columns {
		if len(*column) != len(e.Times) {
			return fmt.Errorf("charges: each column must have %d elements, got %d", len(e.Times), len(*column))
		}
	}
	return nil
}

package evidence

import (
	"fmt"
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

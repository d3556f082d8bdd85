package increments

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	sendTimeout = 30 * time.Second
	// A Sender reads at most windowEntries entries or about windowBytes ahead. Each tenant among them has
	// one request in progress, which lets the store write them together.
	windowEntries, windowBytes = 256, 16 << 20
)

// Entry is one request in an outbox.
type Entry struct {
	Sequence uint64
	Tenant   string
	// Data is an encoded AddIncrementsRequest without source and sequence.
	Data []byte
}

// Value encodes the entry for storage under its sequence number.
func (e Entry) Value() []byte { return append(codec.AppendBytes(nil, e.Tenant), e.Data...) }

// ParseEntry reverses Entry.Value. The result does not alias value.
func ParseEntry(sequence uint64, value []byte) (Entry, error) {
	r := codec.Reader{Buf: value}
	name := r.Bytes()
	if r.Failed {
		return Entry{}, errors.New("outbox entry is corrupt")
	}
	return Entry{Sequence: sequence, Tenant: string(name), Data: slices.Clone(r.Buf)}, nil
}

// Outbox is a durable queue of entries. Its owner bounds its size.
type Outbox interface {
	// Next returns the first durable entry whose sequence number is above after, or false if there is none.
	Next(after uint64) (Entry, bool, error)
	// Remove deletes the first entry. The deletion need not be durable.
	Remove(Entry) error
}

// Client is the part of SeriesService that a Sender uses. It must be safe for concurrent use.
type Client interface {
	AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest, opts ...grpc.CallOption) (*anomalyv1.AddIncrementsResponse, error)
}

// Sender delivers the entries of an outbox. It is not safe for concurrent use.
type Sender struct {
	// Source identifies the sequence. Store it with the outbox, so that a new outbox has a new source.
	Source string
	Outbox Outbox
	Client Client
}

// Send delivers and removes the entries with sequence numbers up to through. It sends the entries of
// each tenant in order, and those of different tenants concurrently. After an error, the next call
// resumes at the first entry that was not delivered.
func (s *Sender) Send(ctx context.Context, through uint64) error {
	for {
		window, err := s.read(through)
		if err != nil || len(window) == 0 {
			return err
		}

		delivered, sendErr := s.sendWindow(ctx, window)
		for _, e := range window[:delivered] {
			if err := s.Outbox.Remove(e); err != nil {
				return errors.Join(sendErr, err)
			}
		}
		if sendErr != nil {
			return sendErr
		}
	}
}

func (s *Sender) read(through uint64) (window []Entry, err error) {
	for after, size := uint64(0), 0; len(window) < windowEntries && size < windowBytes; {
		e, ok, err := s.Outbox.Next(after)
		if err != nil || !ok || e.Sequence > through {
			return window, err
		}

		window = append(window, e)
		after = e.Sequence
		size = size + len(e.Data)
	}
	return window, nil
}

// sendWindow returns the number of leading entries that were delivered, and the error of the next one.
func (s *Sender) sendWindow(ctx context.Context, window []Entry) (int, error) {
	byTenant := make(map[string][]int)
	for i, e := range window {
		byTenant[e.Tenant] = append(byTenant[e.Tenant], i)
	}

	errs := make([]error, len(window))
	var tenants sync.WaitGroup
	for _, indexes := range byTenant {
		tenants.Go(func() {
			for _, i := range indexes {
				if errs[i] = s.send(ctx, window[i]); errs[i] != nil {
					return // the store would ignore this entry after a later one
				}
			}
		})
	}
	tenants.Wait()

	for i, err := range errs {
		if err != nil {
			return i, fmt.Errorf("send increments %d: %w", window[i].Sequence, err)
		}
	}
	return len(window), nil
}

func (s *Sender) send(ctx context.Context, e Entry) error {
	request := new(anomalyv1.AddIncrementsRequest)
	if err := proto.Unmarshal(e.Data, request); err != nil {
		return err
	}

	request.Source, request.Sequence = s.Source, e.Sequence
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, e.Tenant), sendTimeout)
	defer cancel()

	_, err := s.Client.AddIncrements(ctx, request)
	return err
}

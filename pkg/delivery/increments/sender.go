package increments

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const sendTimeout = 30 * time.Second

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
	// Oldest returns the durable entry with the lowest sequence number, or false if there is none.
	Oldest() (Entry, bool, error)
	// Remove deletes an entry returned by Oldest. The deletion need not be durable.
	Remove(Entry) error
}

// Client is the part of SeriesService that a Sender uses.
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

// Send delivers and removes the entries with sequence numbers up to through. After an error, the
// next call resumes at the entry that failed.
func (s *Sender) Send(ctx context.Context, through uint64) error {
	for {
		e, ok, err := s.Outbox.Oldest()
		if err != nil || !ok || e.Sequence > through {
			return err
		}
		if err := s.send(ctx, e); err != nil {
			return fmt.Errorf("send increments %d: %w", e.Sequence, err)
		}
		if err := s.Outbox.Remove(e); err != nil {
			return err
		}
	}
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

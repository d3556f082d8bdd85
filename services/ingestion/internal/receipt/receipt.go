package receipt

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// MaxName is the maximum length of instance and stream names, in bytes.
const MaxName = 128

// domain prefixes every signed message so that signatures cannot be reused elsewhere.
const domain = "triflow receipt v1"

// Digest is the SHA-256 of a decompressed request.
type Digest [sha256.Size]byte

// Batch identifies one batch of a sender.
type Batch struct {
	Stream   string
	Sequence uint64
	Signal   handoffv1.Signal
}

// Receipt is an instance's signed statement that it received a batch with a given digest.
type Receipt struct {
	Instance string
	Batch
	Digest Digest
	// Time is the signing time in Unix nanoseconds. It strictly increases for each instance.
	Time      int64
	Signature [ed25519.SignatureSize]byte
}

// FromProto converts m without verifying its signature. The error lists every invalid field.
func FromProto(m *ingestionv1.Receipt) (Receipt, error) {
	r := Receipt{
		Instance: m.GetInstance(),
		Batch:    Batch{Stream: m.GetStream(), Sequence: m.GetSequence(), Signal: m.GetSignal()},
	}
	var errs []error
	name := func(field, s string) {
		if len(s) == 0 || len(s) > MaxName {
			errs = append(errs, fmt.Errorf("%s must be 1 to %d bytes, got %d", field, MaxName, len(s)))
		}
	}
	fill := func(field string, dst, src []byte) {
		if copy(dst, src) != len(src) || len(src) != len(dst) {
			errs = append(errs, fmt.Errorf("%s must be %d bytes, got %d", field, len(dst), len(src)))
		}
	}
	name("instance name", r.Instance)
	name("stream", r.Stream)
	if _, known := handoffv1.Signal_name[int32(r.Signal)]; !known || r.Signal == handoffv1.Signal_SIGNAL_UNSPECIFIED {
		errs = append(errs, fmt.Errorf("signal must be traces, logs or metrics, got %d", r.Signal))
	}
	fill("digest", r.Digest[:], m.GetDigest())
	if at := m.GetSignTime(); at.CheckValid() == nil && at.GetSeconds() > 0 && at.GetSeconds() < math.MaxInt64/int64(time.Second) {
		r.Time = at.AsTime().UnixNano()
	} else {
		errs = append(errs, fmt.Errorf("sign_time must be between 1970 and 2262, got %d s and %d ns", at.GetSeconds(), at.GetNanos()))
	}
	fill("signature", r.Signature[:], m.GetSignature())
	if len(errs) > 0 {
		return Receipt{}, errors.Join(errs...)
	}
	return r, nil
}

// Proto converts r to its protobuf form.
func (r Receipt) Proto() *ingestionv1.Receipt {
	return &ingestionv1.Receipt{
		Instance: r.Instance, Stream: r.Stream, Sequence: r.Sequence, Signal: r.Signal,
		Digest: r.Digest[:], SignTime: timestamppb.New(time.Unix(0, r.Time)), Signature: r.Signature[:],
	}
}

// message returns the signed bytes. See the package comment for the layout.
func (r Receipt) message() []byte {
	b := make([]byte, 0, len(domain)+3*4+3*8+len(r.Instance)+len(r.Stream)+len(r.Digest))
	b = append(b, domain...)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(r.Instance))), r.Instance...)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(r.Stream))), r.Stream...)
	b = binary.BigEndian.AppendUint64(b, r.Sequence)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Signal))
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(r.Digest))), r.Digest[:]...)
	return binary.BigEndian.AppendUint64(b, uint64(r.Time))
}

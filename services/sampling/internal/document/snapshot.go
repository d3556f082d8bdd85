package document

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protodelim"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const snapshotVersion = 2

type header struct {
	Magic                  [8]byte
	Version                uint32
	Revision, Epoch, Token uint64
	Nanos                  int64
	Versions, Leases       uint32
	Term                   uint64
}

func magic() [8]byte { return [8]byte([]byte("TRIFDOCS")) }

// clone returns an independent State that shares the immutable versions.
func (s *State) clone() *State {
	clone := *s
	clone.documents, clone.leases = maps.Clone(s.documents), maps.Clone(s.leases)
	for name, versions := range clone.documents {
		clone.documents[name] = slices.Clip(versions)
	}
	return &clone
}

// Save streams a snapshot.
func (s *State) Save(w io.Writer) error {
	out := bufio.NewWriter(w)
	sum := crc32.New(castagnoli())
	if err := errors.Join(s.write(io.MultiWriter(out, sum)), binary.Write(out, binary.BigEndian, sum.Sum32()), out.Flush()); err != nil {
		return fmt.Errorf("write documents: %w", err)
	}
	return nil
}

func (s *State) write(out io.Writer) error {
	h := header{
		Magic: magic(), Version: snapshotVersion, Revision: s.revision, Epoch: s.epoch, Token: s.token,
		Nanos: s.nanos, Term: s.term, Leases: uint32(len(s.leases)),
	}
	for _, all := range s.documents {
		h.Versions += uint32(len(all))
	}

	errs := []error{binary.Write(out, binary.BigEndian, h)}
	for _, name := range slices.Sorted(maps.Keys(s.documents)) {
		for _, v := range s.documents[name] {
			err := binary.Write(out, binary.BigEndian, v.revision)
			_, err2 := protodelim.MarshalTo(out, v.Document)
			errs = append(errs, err, err2)
		}
	}

	for _, l := range s.listLeases("") {
		_, err := protodelim.MarshalTo(out, l)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Restore reads a snapshot from r without consuming any data that follows it.
func Restore(r *bufio.Reader) (*State, error) {
	in := &checksumReader{r: r, sum: crc32.New(castagnoli())}
	s, err := restore(in)
	if err != nil {
		return nil, fmt.Errorf("restore documents: %w", err)
	}
	return s, nil
}

func restore(in *checksumReader) (*State, error) {
	var h header
	if err := binary.Read(in, binary.BigEndian, &h); err != nil {
		return nil, err
	}
	if h.Magic != magic() || h.Version != snapshotVersion {
		return nil, fmt.Errorf("unsupported format %q version %d, expected %q version %d", h.Magic, h.Version, magic(), snapshotVersion)
	}

	s := New()
	s.revision = h.Revision
	s.epoch = h.Epoch
	s.token = h.Token
	s.nanos = h.Nanos
	s.term = h.Term
	for range h.Versions {
		v := version{Document: &samplingv1.Document{}}
		if err := binary.Read(in, binary.BigEndian, &v.revision); err != nil {
			return nil, err
		}
		if err := protodelim.UnmarshalFrom(in, v.Document); err != nil {
			return nil, err
		}

		s.documents[v.GetName()] = append(s.documents[v.GetName()], v)
		s.bytes += v.bytes()
	}

	for range h.Leases {
		var l samplingv1.Lease
		if err := protodelim.UnmarshalFrom(in, &l); err != nil {
			return nil, err
		}

		s.leases[l.GetName()] = lease{holder: l.GetHolder(), token: l.GetToken(), expiry: l.GetExpireTime().AsTime().UnixNano()}
	}

	want := in.sum.Sum32()
	var got uint32
	if err := binary.Read(in, binary.BigEndian, &got); err != nil {
		return nil, err
	}
	if got != want {
		return nil, fmt.Errorf("checksum mismatch: got %08x, expected %08x", got, want)
	}
	return s, nil
}

type checksumReader struct {
	r   *bufio.Reader
	sum hash.Hash32
}

func (r *checksumReader) Read(b []byte) (int, error) {
	n, err := r.r.Read(b)
	r.sum.Write(b[:n])
	return n, err
}

func (r *checksumReader) ReadByte() (byte, error) {
	b, err := r.r.ReadByte()
	if err == nil {
		r.sum.Write([]byte{b})
	}
	return b, err
}

package evidence

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"
)

// A bundle consists of bundleMagic, a bundleHeader and a payload, which is a gob stream compressed with
// Zstandard. The stream has a Snapshot without its large lists, followed by the length and the elements of each.
// A gob encoder holds each whole value in memory. In version 1, the Snapshot is the only value.
const (
	bundleMagic   = "TRIFLOWB"
	bundleVersion = 2
	// maxBundleBytes limits the payload after decompression.
	maxBundleBytes = 1 << 30
)

type bundleHeader struct {
	Version, PayloadBytes, PayloadCRC uint32
}

// ErrNotBundle is returned by Read for input of another format.
var ErrNotBundle = errors.New("not a Triflow evidence bundle")

// IsBundle reports whether a file is a bundle, given at least its first 8 bytes.
func IsBundle(prefix []byte) bool { return bytes.HasPrefix(prefix, []byte(bundleMagic)) }

// Write writes s to w as a compressed and checksummed bundle.
func Write(w io.Writer, s *Snapshot) error {
	var payload bytes.Buffer
	compressor, err := zstd.NewWriter(&payload, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return fmt.Errorf("compress bundle: %w", err)
	}
	if err := errors.Join(encodeSnapshot(gob.NewEncoder(compressor), s), compressor.Close()); err != nil {
		return fmt.Errorf("encode bundle: %w", err)
	}

	header := bundleHeader{bundleVersion, uint32(payload.Len()), crc32.ChecksumIEEE(payload.Bytes())}
	for _, part := range []any{[]byte(bundleMagic), header, payload.Bytes()} {
		if err := binary.Write(w, binary.BigEndian, part); err != nil {
			return fmt.Errorf("write bundle: %w", err)
		}
	}
	return nil
}

// Read reads and validates a bundle. The error says whether it is truncated, damaged or of an
// unsupported version.
func Read(r io.Reader) (*Snapshot, error) {
	file, err := io.ReadAll(io.LimitReader(r, maxBundleBytes))
	if err != nil {
		return nil, fmt.Errorf("read bundle: %w", err)
	}

	payload, version, err := verifiedPayload(file)
	if err != nil {
		return nil, err
	}

	decompressor, err := zstd.NewReader(bytes.NewReader(payload), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("decompress bundle: %w", err)
	}
	defer decompressor.Close()

	s, err := decodeSnapshot(gob.NewDecoder(io.LimitReader(decompressor, maxBundleBytes)), version)
	if err != nil {
		return nil, fmt.Errorf("decode bundle: %w", err)
	}
	if err := s.Validate(); err != nil {
		return nil, fmt.Errorf("bundle is invalid: %w", err)
	}
	return s, nil
}

func verifiedPayload(file []byte) (payload []byte, version uint32, err error) {
	if !IsBundle(file) {
		return nil, 0, ErrNotBundle
	}
	var header bundleHeader
	n, err := binary.Decode(file[len(bundleMagic):], binary.BigEndian, &header)
	switch payload := file[len(bundleMagic)+n:]; {
	case err != nil:
		return nil, 0, errors.New("bundle is truncated: the header is incomplete")
	case header.Version < 1 || header.Version > bundleVersion:
		return nil, 0, fmt.Errorf("bundle version must be between 1 and %d, got %d", bundleVersion, header.Version)
	case uint32(len(payload)) < header.PayloadBytes:
		return nil, 0, fmt.Errorf("bundle is truncated: expected %d bytes of data, got %d", header.PayloadBytes, len(payload))
	case uint32(len(payload)) > header.PayloadBytes || crc32.ChecksumIEEE(payload) != header.PayloadCRC:
		return nil, 0, errors.New("bundle is damaged: checksum mismatch")
	default:
		return payload, header.Version, nil
	}
}

func encodeSnapshot(e *gob.Encoder, s *Snapshot) error {
	rest := *s
	rest.Series = nil
	rest.Entries = nil
	rest.Traces = nil
	rest.Earlier = nil

	return errors.Join(e.Encode(&rest), encodeList(e, s.Series), encodeList(e, s.Entries), encodeList(e, s.Traces), encodeList(e, s.Earlier))
}

func encodeList[T any](e *gob.Encoder, list []T) error {
	if err := e.Encode(len(list)); err != nil {
		return err
	}

	for i := range list {
		if err := e.Encode(&list[i]); err != nil {
			return err
		}
	}
	return nil
}

func decodeSnapshot(d *gob.Decoder, version uint32) (*Snapshot, error) {
	s := new(Snapshot)
	if err := d.Decode(s); err != nil || version == 1 {
		return s, err
	}

	// The first error causes the others.
	return s, cmp.Or(decodeList(d, &s.Series), decodeList(d, &s.Entries), decodeList(d, &s.Traces), decodeList(d, &s.Earlier))
}

func decodeList[T any](d *gob.Decoder, list *[]T) error {
	var length int
	if err := d.Decode(&length); err != nil {
		return err
	}

	for range length {
		var element T
		if err := d.Decode(&element); err != nil {
			return err
		}

		*list = append(*list, element)
	}
	return nil
}

package evidence

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"
)

// A bundle consists of bundleMagic, a bundleHeader and a payload, which is a gob-encoded Snapshot
// compressed with Zstandard.
const (
	bundleMagic   = "TRIFLOWB"
	bundleVersion = 1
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
	compressor, err := zstd.NewWriter(&payload, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return fmt.Errorf("compress bundle: %w", err)
	}
	if err := errors.Join(gob.NewEncoder(compressor).Encode(s), compressor.Close()); err != nil {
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

	payload, err := verifiedPayload(file)
	if err != nil {
		return nil, err
	}

	decompressor, err := zstd.NewReader(bytes.NewReader(payload), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("decompress bundle: %w", err)
	}
	defer decompressor.Close()

	s := new(Snapshot)
	if err := gob.NewDecoder(io.LimitReader(decompressor, maxBundleBytes)).Decode(s); err != nil {
		return nil, fmt.Errorf("decode bundle: %w", err)
	}
	if err := s.Validate(); err != nil {
		return nil, fmt.Errorf("bundle is invalid: %w", err)
	}
	return s, nil
}

func verifiedPayload(file []byte) ([]byte, error) {
	if !IsBundle(file) {
		return nil, ErrNotBundle
	}
	var header bundleHeader
	n, err := binary.Decode(file[len(bundleMagic):], binary.BigEndian, &header)
	switch payload := file[len(bundleMagic)+n:]; {
	case err != nil:
		return nil, errors.New("bundle is truncated: the header is incomplete")
	case header.Version != bundleVersion:
		return nil, fmt.Errorf("bundle version must be %d, got %d", bundleVersion, header.Version)
	case uint32(len(payload)) < header.PayloadBytes:
		return nil, fmt.Errorf("bundle is truncated: expected %d bytes of data, got %d", header.PayloadBytes, len(payload))
	case uint32(len(payload)) > header.PayloadBytes || crc32.ChecksumIEEE(payload) != header.PayloadCRC:
		return nil, errors.New("bundle is damaged: checksum mismatch")
	default:
		return payload, nil
	}
}

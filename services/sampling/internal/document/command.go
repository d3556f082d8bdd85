package document

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

const (
	commandVersion = 0x81
	maxNanos       = 1 << 62 // year 2116; later times could overflow when added
)

// IsCommand reports whether a log entry is a document or lease command.
func IsCommand(command []byte) bool { return len(command) > 0 && command[0]&0x80 != 0 }

// Encode returns the command for one of the requests listed in the package documentation.
func Encode(now time.Time, request proto.Message) ([]byte, error) {
	packed, err := anypb.New(request)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", request, err)
	}

	b := binary.AppendVarint([]byte{commandVersion}, now.UnixNano())
	return proto.MarshalOptions{}.MarshalAppend(b, packed)
}

func decode(command []byte) (nanos int64, request proto.Message, err error) {
	if len(command) == 0 || command[0] != commandVersion {
		return 0, nil, fmt.Errorf("unsupported command version % x, expected %x", command[:min(1, len(command))], commandVersion)
	}

	nanos, n := binary.Varint(command[1:])
	if n <= 0 {
		return 0, nil, errors.New("truncated command timestamp")
	}
	if nanos < 0 || nanos > maxNanos {
		return 0, nil, fmt.Errorf("timestamp %d is outside the range 0 to %d", nanos, int64(maxNanos))
	}
	var packed anypb.Any
	if err := proto.Unmarshal(command[1+n:], &packed); err != nil {
		return 0, nil, fmt.Errorf("decode command: %w", err)
	}

	request, err = packed.UnmarshalNew()
	if err != nil {
		return 0, nil, fmt.Errorf("decode command: %w", err)
	}
	return nanos, request, nil
}

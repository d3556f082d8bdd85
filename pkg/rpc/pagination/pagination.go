// Package pagination implements page sizes and opaque page tokens as specified by AIP-158. A token
// is bound to its request's filter and is rejected with any other.
package pagination

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/rpc"
)

// ErrInvalidToken is returned for a malformed token or one issued for a different filter.
var ErrInvalidToken = errors.New("must be the next_page_token of a request with the same filter")

// Request is a request for one page of a list.
type Request interface {
	proto.Message
	GetPageSize() int32
	GetPageToken() string
}

// Parse returns the results of Size and Decode for req, and adds their errors to violations.
func Parse(violations *rpc.Violations, req Request, def, limit int) (size int, cursor string) {
	size, err := Size(req.GetPageSize(), def, limit)
	violations.Check("page_size", err)
	cursor, err = Decode(req, req.GetPageToken())
	violations.Check("page_token", err)
	return size, cursor
}

// Size validates the page size n and returns it, or def if n is 0.
func Size(n int32, def, limit int) (int, error) {
	switch {
	case n == 0:
		return def, nil
	case n < 0 || int(n) > limit:
		return 0, fmt.Errorf("must be between 1 and %d, got %d", limit, n)
	}
	return int(n), nil
}

// Encode returns the page token for cursor and filter, or "" if cursor is empty.
func Encode(filter proto.Message, cursor string) string {
	if cursor == "" {
		return ""
	}

	b := binary.BigEndian.AppendUint64(nil, hashFilter(filter))
	return base64.RawURLEncoding.EncodeToString(append(b, cursor...))
}

// Decode returns the cursor of a token, "" for an empty token, or ErrInvalidToken.
func Decode(filter proto.Message, token string) (string, error) {
	if token == "" {
		return "", nil
	}

	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) <= 8 || binary.BigEndian.Uint64(b) != hashFilter(filter) {
		return "", ErrInvalidToken
	}
	return string(b[8:]), nil
}

// hashFilter hashes the type of a request, and the request without its page_size and page_token fields and the values of its times.
func hashFilter(filter proto.Message) uint64 {
	m := proto.Clone(filter)
	r := m.ProtoReflect()

	for _, name := range []protoreflect.Name{"page_size", "page_token"} {
		if f := r.Descriptor().Fields().ByName(name); f != nil {
			r.Clear(f)
		}
	}

	clearTimes(r)

	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return 0
	}
	return xxhash.Sum64(append(b, r.Descriptor().FullName()...))
}

// clearTimes sets every timestamp in m to zero. A relative time such as "now-2h" has another value
// in each request.
func clearTimes(m protoreflect.Message) {
	for field, value := range m.Range {
		switch {
		case field.Message() == nil || field.IsList() || field.IsMap():
		case field.Message().FullName() == "google.protobuf.Timestamp":
			proto.Reset(value.Message().Interface())
		default:
			clearTimes(value.Message())
		}
	}
}

package collectors

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
)

// Rows of a page, as the contract has it.
const (
	usualRows = 100
	mostRows  = 1000
)

// mark stands for a row in a token: 40 bits of the hash of its key. That a row is passed over because another one has the
// same mark happens once in 10 000 lists of 10 000 rows.
type mark [5]byte

func markOf[K comparable](key K) mark {
	var h [8]byte
	binary.BigEndian.PutUint64(h[:], xxhash.Sum64String(fmt.Sprintf("%#v", key)))
	return mark(h[:])
}

// sight begins the cursor of a token that lists what was seen; that of a single collector begins with a digit.
const sight = "seen"

// errForeign is for the token of a single collector, when there are several by now.
var errForeign = errors.New("token of a list that is not known any more, want the first page again")

// question is one for a page of a list.
type question interface {
	proto.Message
	GetPageSize() int32
	GetPageToken() string
}

// reader is somebody who pages through a list.
type reader struct {
	question question
	size     int
	seen     []byte // marks
}

func readerOf(q question) (reader, error) {
	var faults rpc.Violations
	size, err := pagination.Size(q.GetPageSize(), usualRows, mostRows)
	faults.Check("page_size", err)
	cursor, err := pagination.Decode(q, q.GetPageToken())
	seen, ours := bytes.CutPrefix([]byte(cursor), []byte(sight))
	if err == nil && cursor != "" && (!ours || len(seen)%len(mark{}) != 0) {
		err = errForeign
	}
	faults.Check("page_token", err)
	return reader{q, size, seen}, faults.Err()
}

// next gives the first rows that were not seen, and the token of what comes after them.
func next[R any, K comparable](r reader, rows []R, key func(R) K) (shown []R, token string) {
	known := make(map[mark]bool, len(r.seen)/len(mark{}))
	for at := 0; at < len(r.seen); at += len(mark{}) {
		known[mark(r.seen[at:])] = true
	}
	seen := append([]byte(sight), r.seen...)
	for _, row := range rows {
		m := markOf(key(row))
		if known[m] {
			continue
		}
		if len(shown) == r.size {
			return shown, pagination.Encode(r.question, string(seen))
		}
		shown, seen = append(shown, row), append(seen, m[:]...)
	}
	return shown, ""
}

// whole reads a list to its end. read gives a page and the token of the next one.
func whole[R any](read func(token string) (rows []R, next string, err error)) ([]R, error) {
	var all []R
	for token := ""; ; {
		rows, next, err := read(token)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
		if token = next; token == "" {
			return all, nil
		}
	}
}

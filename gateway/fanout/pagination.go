package fanout

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
)

const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// rowHash is a 40-bit hash of a row key. A collision, which skips a row, occurs in about one of
// 10,000 lists of 10,000 rows.
type rowHash [5]byte

func hashKey[K comparable](key K) rowHash {
	var h [8]byte
	binary.BigEndian.PutUint64(h[:], xxhash.Sum64String(fmt.Sprintf("%#v", key)))
	return rowHash(h[:])
}

// cursorPrefix distinguishes these cursors from those of a single instance, which start with a
// digit.
const cursorPrefix = "seen"

// errStaleToken rejects a token issued when there was only one instance.
var errStaleToken = errors.New("token has expired, request the first page again")

// pager holds the decoded pagination state of a request.
type pager struct {
	request pagination.Request
	size    int
	seen    []byte // concatenated row hashes
}

func newPager(q pagination.Request) (pager, error) {
	var errs rpc.Violations
	size, cursor := pagination.Parse(&errs, q, defaultPageSize, maxPageSize)
	seen, ours := bytes.CutPrefix([]byte(cursor), []byte(cursorPrefix))
	if cursor != "" && (!ours || len(seen)%len(rowHash{}) != 0) {
		errs.Check("page_token", errStaleToken)
	}
	return pager{q, size, seen}, errs.Err()
}

// nextPage returns the first rows not yet seen and the token of the following page.
func nextPage[R any, K comparable](r pager, rows []R, key func(R) K) (page []R, token string) {
	known := make(map[rowHash]bool, len(r.seen)/len(rowHash{}))
	for at := 0; at < len(r.seen); at += len(rowHash{}) {
		known[rowHash(r.seen[at:])] = true
	}

	seen := append([]byte(cursorPrefix), r.seen...)
	for _, row := range rows {
		m := hashKey(key(row))
		if known[m] {
			continue
		}
		if len(page) == r.size {
			return page, pagination.Encode(r.request, string(seen))
		}

		page, seen = append(page, row), append(seen, m[:]...)
	}
	return page, ""
}

// readAllPages calls read until it returns an empty token.
func readAllPages[R any](read func(token string) (rows []R, next string, err error)) ([]R, error) {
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

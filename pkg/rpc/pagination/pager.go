package pagination

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/rpc"
)

// Order is the order of a list that is in memory. It determines the content of the page tokens.
type Order string

// Each Order is also the prefix of its cursors, so that a cursor of another source is rejected.
const (
	// ByKey sorts the rows by their keys. A token has the last key.
	ByKey Order = "after"
	// ByRank keeps the order of the rows, which may change between pages, as an order by volume does.
	// A token has a hash of each earlier row, so it grows by about 7 characters per row.
	ByRank Order = "seen"
)

// hashBytes is the length of the hash of a row. A collision, which skips a row, occurs in about one
// of 10,000 lists of 10,000 rows.
const hashBytes = 5

// Pager selects one page of a list that is computed in full for each request. A row that exists
// during all requests is in exactly one page, even if other rows are added, removed or reordered.
type Pager struct {
	request Request
	order   Order
	size    int
	cursor  string // without the prefix
}

// IsRequested reports whether req has a page size or a page token.
func IsRequested(req Request) bool { return req.GetPageSize() != 0 || req.GetPageToken() != "" }

// NewPager returns the Pager of req, or an InvalidArgument error. def and limit are as in Size.
func NewPager(req Request, order Order, def, limit int) (Pager, error) {
	var violations rpc.Violations
	size, prefixed := Parse(&violations, req, def, limit)

	cursor, hasOrder := strings.CutPrefix(prefixed, string(order))
	isTruncated := order == ByRank && len(cursor)%hashBytes != 0
	if prefixed != "" && (!hasOrder || isTruncated) {
		violations.Add("page_token", "has expired; request the first page again")
	}
	return Pager{request: req, order: order, size: size, cursor: cursor}, violations.Err()
}

// Page returns the requested page of rows, and the token of the next page or "". Keys must be
// unique and not empty. It does not modify rows.
func Page[R any](p Pager, rows []R, key func(R) string) (page []R, token string) {
	var cursor string
	if p.order == ByKey {
		page, cursor = pageByKey(p, rows, key)
	} else {
		page, cursor = pageByRank(p, rows, key)
	}

	if cursor == "" {
		return page, ""
	}
	return page, Encode(p.request, string(p.order)+cursor)
}

// StructKey returns a key for Page that consists of the fields of a struct without pointers.
func StructKey[K comparable](fields K) string { return fmt.Sprintf("%#v", fields) }

func pageByKey[R any](p Pager, rows []R, key func(R) string) (page []R, cursor string) {
	type keyedRow struct {
		key string
		row R
	}

	var remaining []keyedRow
	for _, row := range rows {
		if k := key(row); k > p.cursor {
			remaining = append(remaining, keyedRow{key: k, row: row})
		}
	}
	slices.SortFunc(remaining, func(a, b keyedRow) int { return strings.Compare(a.key, b.key) })

	if len(remaining) > p.size {
		remaining = remaining[:p.size]
		cursor = remaining[p.size-1].key
	}

	for _, r := range remaining {
		page = append(page, r.row)
	}
	return page, cursor
}

func pageByRank[R any](p Pager, rows []R, key func(R) string) (page []R, cursor string) {
	isSeen := make(map[string]bool, len(p.cursor)/hashBytes)
	for at := 0; at < len(p.cursor); at += hashBytes {
		isSeen[p.cursor[at:at+hashBytes]] = true
	}

	seen := []byte(p.cursor)
	for _, row := range rows {
		hash := binary.BigEndian.AppendUint64(nil, xxhash.Sum64String(key(row)))[:hashBytes]
		if isSeen[string(hash)] {
			continue
		}
		if len(page) == p.size {
			return page, string(seen)
		}

		page = append(page, row)
		seen = append(seen, hash...)
	}
	return page, ""
}

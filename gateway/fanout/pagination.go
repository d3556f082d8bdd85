package fanout

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
)

const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// cursorPrefix distinguishes these cursors from those of a single instance, which start with a
// digit.
const cursorPrefix = "after:"

// errStaleToken rejects a token issued when there was only one instance.
var errStaleToken = errors.New("token has expired, request the first page again")

type pageRequest interface {
	proto.Message
	GetPageSize() int32
	GetPageToken() string
}

// pager holds the decoded pagination state of a request.
type pager struct {
	request pageRequest
	size    int
	after   string // greatest key returned so far
}

func newPager(q pageRequest) (pager, error) {
	var errs rpc.Violations
	size, err := pagination.Size(q.GetPageSize(), defaultPageSize, maxPageSize)
	errs.Check("page_size", err)
	cursor, err := pagination.Decode(q, q.GetPageToken())
	after, ok := strings.CutPrefix(cursor, cursorPrefix)
	if err == nil && cursor != "" && !ok {
		err = errStaleToken
	}
	errs.Check("page_token", err)
	return pager{q, size, after}, errs.Err()
}

// nextPage returns the rows with the smallest keys after the cursor, in their original order, and
// the token of the following page. Keys must be unique.
func nextPage[R any, K comparable](p pager, rows []R, key func(R) K) (page []R, token string) {
	keys := make([]string, len(rows))
	for i, row := range rows {
		keys[i] = fmt.Sprintf("%#v", key(row))
	}
	remaining := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k <= p.after })
	if len(remaining) == 0 {
		return nil, ""
	}
	slices.Sort(remaining)
	last := remaining[min(p.size, len(remaining))-1]
	for i, row := range rows {
		if p.after < keys[i] && keys[i] <= last {
			page = append(page, row)
		}
	}
	if len(remaining) > p.size {
		token = pagination.Encode(p.request, cursorPrefix+last)
	}
	return page, token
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

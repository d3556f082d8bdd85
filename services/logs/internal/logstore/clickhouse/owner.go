package clickhouse

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
)

// ownerKey returns the name of a kindOwner row. Clear keeps these rows, so it is a hash.
func ownerKey(kind, name string) string {
	return strconv.FormatUint(xxhash.Sum64String(kind+":"+name), 16)
}

// Acquire implements logstore.SharedStore.
func (s *Store) Acquire(ctx context.Context, serviceIDs, senders []string) (owned bool, err error) {
	claims := map[string][]stateRow{} // by current owner, which is empty if there is none
	for kind, names := range map[string][]string{kindService: serviceIDs, kindPosition: senders} {
		for _, name := range names {
			key := ownerKey(kind, name)
			if owner := s.owners[key]; owner != s.provider.ID() {
				claims[owner] = append(claims[owner], stateRow{kind: kindOwner, name: key, version: s.version + 1})
			}
		}
	}

	for owner, rows := range claims {
		if err := s.insertNext(ctx, owner, time.Unix(0, 0), rows); err != nil {
			return false, err
		}
	}
	return len(claims) == 0, nil
}

// insertNext inserts rows as the next change to the state that a replica owns. It has no effect, and
// returns no error, if another such change was inserted since the last Sync: both have the same
// deduplication token, and ClickHouse stores only the first.
func (s *Store) insertNext(ctx context.Context, owner string, now time.Time, rows []stateRow) error {
	next := s.sequences[owner] + 1
	token := fmt.Sprintf("%q/%q/%d", s.tenant, owner, next)

	return s.insertState(ctx, now, append(rows, stateRow{kind: kindSequence, name: owner, version: next}), token)
}

// loadOwners replaces the owners and sequence numbers with those in rows.
func (s *Store) loadOwners(rows []stateRow) {
	clear(s.owners)
	clear(s.sequences)

	for _, r := range rows {
		switch r.kind {
		case kindOwner:
			s.owners[r.name] = r.replica
		case kindSequence:
			s.sequences[r.name] = r.version
		}
	}
}

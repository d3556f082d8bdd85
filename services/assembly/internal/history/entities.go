package history

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// EntityQuery selects a page of entities. Kind, Service and Cursor are optional.
type EntityQuery struct {
	Range
	Kind    assemblyv1.EntityKind
	Service string
	Cursor  string
	// Limit is the page size and must be positive.
	Limit int
}

// Entities returns a page of the entities seen in a range and the cursor of the next page, if any.
func (rd *Reader) Entities(ctx context.Context, q EntityQuery) (page []*assemblyv1.Entity, next string, err error) {
	now := rd.Now().UnixMilli()
	in, _ := q.resolve(now)
	found, err := rd.readTimes(ctx, in, entity.ItemsSeries, spanseries.EdgeClient, spanseries.EdgeConnect)
	if err != nil {
		return nil, "", err
	}

	byCursor := make(map[string]*record)
	for _, r := range newInventory(found).records {
		if cursor := fmt.Sprintf("%02d%s", r.kind, r.id); cursor > q.Cursor && q.matches(r) {
			byCursor[cursor] = r
		}
	}

	cursors := slices.Sorted(maps.Keys(byCursor))
	if len(cursors) > q.Limit {
		cursors, next = cursors[:q.Limit], cursors[q.Limit-1]
	}

	for _, cursor := range cursors {
		page = append(page, byCursor[cursor].proto(now))
	}
	return page, next, nil
}

func (q *EntityQuery) matches(r *record) bool {
	if q.Kind != assemblyv1.EntityKind_ENTITY_KIND_UNSPECIFIED && q.Kind != r.kind {
		return false
	}

	for id := range r.services {
		if entity.MatchService(q.Service, id) {
			return true
		}
	}
	return q.Service == ""
}

func (r *record) proto(now int64) *assemblyv1.Entity {
	e := &assemblyv1.Entity{
		Id: r.id, Kind: r.kind, Name: r.name,
		ServiceIds: slices.Sorted(maps.Keys(r.services)), Signals: slices.Sorted(maps.Keys(r.signals)),
		FirstSeenTime: seenTime(r.first, now), LastSeenTime: seenTime(r.last, now),
	}
	for rel := range r.relations {
		e.Relations = append(e.Relations, &assemblyv1.Relation{Kind: rel.kind, EntityId: rel.to.id})
	}
	slices.SortFunc(e.Relations, compareRelations)
	return e
}

// compareRelations orders relations by kind and then by entity ID.
func compareRelations(a, b *assemblyv1.Relation) int {
	if c := cmp.Compare(a.GetKind(), b.GetKind()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetEntityId(), b.GetEntityId())
}

package metricstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// maxExemplars is the number of slots in a tenant's circular buffer of exemplars.
const maxExemplars = 20_000

func exemplarKey(tenant string, slot uint64) []byte {
	return binary.BigEndian.AppendUint32(tenantKey(keyExemplars, tenant), uint32(slot))
}

func (x *transaction) addExemplar(series labels.Labels, e exemplar.Exemplar) {
	row := binary.AppendVarint(make([]byte, 0, 512), e.Ts)
	row = pointdb.AppendFloat(labelcodec.Append(labelcodec.Append(row, series), e.Labels), e.Value)
	x.check(x.batch.Set(exemplarKey(x.tenant.name, x.tenant.exemplars%maxExemplars), row, nil))
	x.tenant.exemplars++
}

type seriesExemplar struct {
	series labels.Labels
	exemplar.Exemplar
}

// Select implements storage.ExemplarQuerier.
func (s storedSource) Select(start, end int64, sets ...[]*labels.Matcher) ([]exemplar.QueryResult, error) {
	if err := s.store.enter(); err != nil {
		return nil, err
	}
	defer s.store.calls.Done()
	it, err := s.store.kv.NewIter(&pebble.IterOptions{LowerBound: exemplarKey(s.tenant, 0), UpperBound: exemplarKey(s.tenant, maxExemplars)})
	if err != nil {
		return nil, err
	}
	var found []seriesExemplar
	for it.First(); it.Valid(); it.Next() {
		r := codec.Reader{Buf: it.Value()}
		at := r.Varint()
		if at < start || at > end {
			continue
		}
		series := labelcodec.Read(&r)
		if slices.ContainsFunc(sets, func(m []*labels.Matcher) bool { return pointdb.Matches(series, m) }) {
			e := exemplar.Exemplar{Labels: labelcodec.Read(&r), Value: pointdb.ReadFloat(&r), Ts: at, HasTs: true}
			found = append(found, seriesExemplar{withoutStreamLabel(series), e})
		}
		if r.Failed {
			return nil, errors.Join(pointdb.ErrCorrupt, it.Close())
		}
	}
	return groupExemplars(found), it.Close()
}

// groupExemplars sorts exemplars by series and time, and removes duplicates.
func groupExemplars(all []seriesExemplar) (groups []exemplar.QueryResult) {
	compare := func(a, b seriesExemplar) int {
		return cmp.Or(labels.Compare(a.series, b.series), exemplar.Compare(a.Exemplar, b.Exemplar))
	}
	slices.SortFunc(all, compare)
	for _, e := range slices.CompactFunc(all, func(a, b seriesExemplar) bool { return compare(a, b) == 0 }) {
		if len(groups) == 0 || !labels.Equal(groups[len(groups)-1].SeriesLabels, e.series) {
			groups = append(groups, exemplar.QueryResult{SeriesLabels: e.series})
		}
		last := &groups[len(groups)-1]
		last.Exemplars = append(last.Exemplars, e.Exemplar)
	}
	return groups
}

package metricstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/tenant"
)

// Outcome is the result of writing a point or an increment.
type Outcome string

// All outcomes except Stored and Duplicate are reasons for discarding data.
const (
	Stored Outcome = "stored"
	// Duplicate is a copy of a stored point.
	Duplicate Outcome = "duplicate"
	// Conflict is a point with the stream and timestamps of a stored point but another value.
	Conflict Outcome = "conflicting_value"
	// Future is a point more than eventtime.MaxSkew ahead of its receive time.
	Future      Outcome = "future_timestamp"
	NoTimestamp Outcome = "missing_timestamp"
	// Invalid data cannot be decoded or represented, such as a sum without a temporality.
	Invalid     Outcome = "invalid"
	SeriesLimit Outcome = "series_limit"
	TenantLimit Outcome = "tenant_limit"
)

// Counts holds the number of items with each outcome that occurred.
type Counts map[Outcome]uint64

func (c Counts) add(o Outcome, n int) {
	if n > 0 {
		c[o] += uint64(n)
	}
}

// Ledger counts a tenant's writes over the lifetime of the store. Redeliveries are not counted.
type Ledger struct {
	// Points counts OTLP data points.
	Points Counts `json:"points"`
	// SpanIncrements and LogIncrements count updates to one window of one derived series.
	SpanIncrements Counts `json:"span_increments"`
	LogIncrements  Counts `json:"log_increments"`
}

// Ledger returns the tenant's ledger.
func (s *Store) Ledger(ctx context.Context) (Ledger, error) {
	if err := s.enter(); err != nil {
		return Ledger{}, err
	}
	defer s.calls.Done()
	return s.readLedger(tenant.FromContext(ctx))
}

func (s *Store) readLedger(tenant string) (Ledger, error) {
	l := Ledger{Counts{}, Counts{}, Counts{}}
	if _, err := s.getJSON(tenantKey(keyLedger, tenant), &l); err != nil {
		return Ledger{}, fmt.Errorf("read metric ledger: %w", err)
	}
	return l, nil
}

func (s *Store) getJSON(key []byte, v any) (found bool, err error) {
	b, closer, err := s.kv.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer closer.Close()
	return true, json.Unmarshal(b, v)
}

func setJSON(batch *pebble.Batch, key []byte, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return batch.Set(key, b, nil)
}

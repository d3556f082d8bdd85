package admission

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/tenant"
)

// Limit holds the rate limits of one tenant. Zero means unlimited.
type Limit struct {
	RequestsPerSecond float64
	ItemsPerSecond    float64
	BytesPerSecond    float64
	// Weight is the tenant's relative share under overload. Zero means 1.
	Weight float64
}

// Limits holds the default limit and per-tenant overrides.
type Limits struct {
	Default Limit
	Tenants map[string]Limit
}

// maxValue keeps sums and products of limits finite.
const maxValue = 1e18

// field maps a YAML key to a field of Limit.
type field struct {
	name string
	ptr  func(*Limit) *float64
}

var fields = [...]field{
	{"requests_per_second", func(l *Limit) *float64 { return &l.RequestsPerSecond }},
	{"items_per_second", func(l *Limit) *float64 { return &l.ItemsPerSecond }},
	{"bytes_per_second", func(l *Limit) *float64 { return &l.BytesPerSecond }},
	{"weight", func(l *Limit) *float64 { return &l.Weight }},
}

// Validate returns an error that lists every invalid value and tenant name.
func (l Limits) Validate() error {
	errs := l.Default.validate("default")
	for _, name := range slices.Sorted(maps.Keys(l.Tenants)) {
		if err := checkName(name); err != nil {
			errs = append(errs, err)
		}

		errs = append(errs, l.Tenants[name].validate("tenants."+name)...)
	}
	return errors.Join(errs...)
}

func (l Limit) validate(path string) (errs []error) {
	for _, f := range fields {
		if err := f.check(path, *f.ptr(&l)); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

func (f field) check(path string, v float64) error {
	switch {
	case !(v >= 0): // also catches NaN
		return fmt.Errorf("%s.%s must not be negative, got %v", path, f.name, v)
	case v > maxValue:
		return fmt.Errorf("%s.%s must be at most %v, got %v", path, f.name, maxValue, v)
	}
	return nil
}

func checkName(name string) error {
	if tenant.Validate(name) != nil {
		return fmt.Errorf("tenants: name %q must be %s", name, tenant.NameRule)
	}
	return nil
}

func (l Limits) forTenant(name string) Limit {
	limit, explicit := l.Tenants[name]
	if !explicit {
		limit = l.Default
	}
	if limit.Weight == 0 {
		limit.Weight = 1
	}
	return limit
}

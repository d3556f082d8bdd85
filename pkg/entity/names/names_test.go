package names

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
)

const (
	pricing     = "pricing,namespace=shop,environment=demo"
	testPricing = "pricing,namespace=shop,environment=test"
	payment     = "payment,namespace=shop,environment=demo"
)

func shop() *Directory {
	ids := []string{pricing, testPricing, payment, payment, "Mail", "mail", "postgresql@db1", "postgres-exporter"}
	return New(ids, map[string]string{"bank.example:443": payment, "postgres-exporter": "postgresql@db1"})
}

func TestResolve(t *testing.T) {
	for text, want := range map[string]string{
		"pricing":              "pricing",
		"Pricing":              "pricing",
		pricing:                pricing,
		"pricing (shop, demo)": pricing,
		" PRICING (shop,test)": testPricing,
		"Bank.Example:443":     payment,
		"postgres-exporter":    "postgres-exporter",
		"Mail":                 "Mail",
		"MAIL":                 "",
		"pricing (shop, prod)": "",
		"paymnet":              "",
		"pric":                 "",
	} {
		assert.Equal(t, want, shop().Resolve(text), text)
	}
}

func TestCanonicalReplacesASenderThatIsAnAlias(t *testing.T) {
	assert.Equal(t, "postgresql@db1", shop().Canonical("postgres-exporter"))
	assert.Equal(t, "pricing", shop().Canonical("pricing"))
	assert.Equal(t, "unknown", shop().Canonical("unknown"))
}

func TestCheckSpelling(t *testing.T) {
	for _, text := range []string{"", "Pricing", "bank.example:443", "search", "postgresql@db2"} {
		assert.NoError(t, shop().CheckSpelling(text), text)
	}

	for text, want := range map[string]string{
		"paymnet":              `"paymnet" is unknown; did you mean "payment"?`,
		"mial":                 `did you mean "Mail" or "mail"?`,
		"paymnet (shop, demo)": `did you mean "payment"?`,
		"payment (shop, prod)": `did you mean "payment (shop, demo)"?`,
		"MAIL":                 `"MAIL" is ambiguous; use "Mail" or "mail"`,
	} {
		assert.ErrorContains(t, shop().CheckSpelling(text), want)
	}
}

func TestSuggestListsTheClosestFirst(t *testing.T) {
	labels := func(text string) (all []string) {
		for _, s := range shop().Suggest(text) {
			all = append(all, s.Label+s.Alias)
		}
		return all
	}

	assert.Equal(t, []string{"pricing (shop, demo)", "pricing (shop, test)"}, labels("Pric"))
	assert.Equal(t, []string{"payment (shop, demo)"}, labels("paymnet"))
	assert.Equal(t, []string{"payment (shop, demo)bank.example:443"}, labels("bank"))
	assert.Equal(t, []string{"Mail", "mail", "payment (shop, demo)"}, labels("m")[:3])
	assert.Len(t, labels(""), 7)
}

// A label never selects another entity than the displayed one, unless that entity has the same label.
func TestEveryLabelResolvesToItsEntity(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	parts := []string{"a", "A", "a b", "ab", "a,b", "ü", "a (b)", "b"}
	qualifier := func() string { return append(parts, "", "", "")[rng.IntN(len(parts)+3)] }

	for range 500 {
		var ids []string

		uses := map[string]int{}

		for range 6 {
			s := entity.Service{Name: parts[rng.IntN(len(parts))], Namespace: qualifier(), Environment: qualifier()}
			ids = append(ids, s.ID())
			uses[s.Label()]++

			if s.Name != s.Label() {
				uses[s.Name]++
			}
		}

		d := New(ids, nil)

		for _, id := range ids {
			if label := entity.ParseService(id).Label(); uses[label] == 1 {
				resolved := d.Resolve(label)
				require.True(t, resolved != "" && entity.MatchService(resolved, id), "%q in %q is %q", label, ids, resolved)
			}
		}
	}
}

func BenchmarkSuggest(b *testing.B) {
	var ids []string
	for n := range 1000 {
		ids = append(ids, fmt.Sprintf("service-%d,namespace=shop,environment=prod", n))
	}

	d := New(ids, nil)

	for b.Loop() {
		d.Resolve("servcie-17")
		d.Suggest("servcie-17")
	}
}

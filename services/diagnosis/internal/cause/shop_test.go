package cause

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// shop models the demo shop's operations, durations and traffic mix.
func shop() *system {
	op := func(service string, ms float64, calls ...outgoingCall) *operation {
		return &operation{service, ms / 1000, calls}
	}
	call := func(to *operation) outgoingCall { return outgoingCall{to: to, share: 1} }
	publish := func(to *operation) outgoingCall { return outgoingCall{to: to, share: 1, async: true} }

	selectStock, updateStock := op("stock-db", 5), op("stock-db", 8)
	getStock := op("stock", 2, call(selectStock))
	reserve := op("stock", 3, call(selectStock), call(updateStock))
	subtotals, quotes := op("pricing", 9), op("pricing", 12)
	getCart, addItem := op("cart", 3, call(subtotals)), op("cart", 5, call(subtotals))
	pay := op("payment", 7, call(op("bank.example", 55)))
	pack := op("shipping", 30, publish(op("mailer", 20)))
	order := op("checkout", 4, call(getCart), call(quotes), call(reserve), call(pay), publish(pack))
	return &system{
		virtual: map[string]bool{"bank.example": true},
		entries: []outgoingCall{
			{to: op("storefront", 2, call(op("catalog", 6)), call(op("recommendation", 5))), share: 0.15},
			{to: op("storefront", 3, call(op("catalog", 4, call(getStock))), call(op("recommendation", 9))), share: 0.25},
			{to: op("storefront", 2, call(op("catalog", 2, call(op("search", 14))))), share: 0.15},
			{to: op("storefront", 2, call(addItem)), share: 0.20},
			{to: op("storefront", 3, call(order)), share: 0.25},
		},
	}
}

func TestAccuracyOnDemoShop(t *testing.T) {
	s := shop()
	for _, f := range []fault{
		{"stock-db", slow},
		{"payment", failing},
		{"pricing", saturated},
		{"checkout", lost},
		{"cart", storm},
		// Optional faults.
		{"search", slow},
		{"storefront", slow},
		{"mailer", slow},
		{"checkout", failing},
		{"stock", storm},
		{"storefront", lost},
		{"shipping", lost},
		{"checkout", storm},
		{"stock-db", failing},
		{"recommendation", saturated},
		{"storefront", traffic},
	} {
		t.Run(fmt.Sprint(f.service, " ", f.kind), func(t *testing.T) {
			const noisy = 10
			right := 0
			for seed := range uint64(noisy) {
				rng := rand.New(rand.NewPCG(seed, 1))
				healthy, broken := s.run(rng, 400, fault{}), s.run(rng, 400, f)
				ranked, confidence := diagnose(healthy.graph(), broken.symptoms(healthy, 0, 0))
				require.Equal(t, f, ranked[0], "seed %d: runner-up %v, %v", seed, ranked[1], confidence[:2])
				require.Greater(t, confidence[0], 0.5)
				if ranked, _ = diagnose(healthy.graph(), broken.symptoms(healthy, 0.05, 0.01)); ranked[0] == f {
					right++
				}
			}
			// Noise sometimes hides the only series that distinguishes two faults.
			require.GreaterOrEqual(t, right, noisy-2)
		})
	}
}

func TestUnmeasuredSaturationRanksAsSlow(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	s := shop()
	healthy := s.run(rng, 400, fault{})
	symptoms := s.run(rng, 400, fault{"pricing", saturated}).symptoms(healthy, 0, 0)
	for symptom := range symptoms {
		if symptom.Series == Utilization {
			delete(symptoms, symptom)
		}
	}
	ranked, _ := diagnose(healthy.graph(), symptoms)
	require.Equal(t, fault{"pricing", slow}, ranked[0])
}

// A machine-wide slowdown has no single cause, but a simultaneous fault is still identified.
func TestMachineWideSlowdown(t *testing.T) {
	wrong, right := 0, 0
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 4))
		healthy := shop().run(rng, 400, fault{})
		for _, f := range []fault{{}, {"checkout", lost}} {
			symptoms := shop().run(rng, 400, f).symptoms(healthy, 0, 0)
			for _, s := range slices.SortedFunc(maps.Keys(symptoms), bySeries) {
				symptoms[s] = symptoms[s] || s.Family() == Slow && rng.Float64() < 0.35
			}
			ranked, confidence := diagnose(healthy.graph(), symptoms)
			switch {
			case f == fault{} && confidence[0] > 0.5:
				wrong++
			case f == ranked[0]:
				right++
			}
		}
	}
	require.LessOrEqual(t, wrong, 3)
	require.GreaterOrEqual(t, right, 28)
}

func TestNoiseHasNoCause(t *testing.T) {
	wrong := 0
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 2))
		healthy := shop().run(rng, 500, fault{})
		symptoms := shop().run(rng, 500, fault{}).symptoms(healthy, 0, 0.03)
		if _, confidence := diagnose(healthy.graph(), symptoms); confidence[0] > 0.5 {
			wrong++
		}
	}
	require.LessOrEqual(t, wrong, 5)
}

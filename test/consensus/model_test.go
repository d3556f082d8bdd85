package consensus

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// event is one operation of a sequential history.
type event struct{ input, output any }

func TestTraceModel(t *testing.T) {
	a, b := proposal{writer: "a", drop: true}, proposal{writer: "b"}
	up, read := proposal{writer: "u", upgrade: true}, proposal{}
	dropped, kept := decision{writer: "a", drop: true, text: "dropped"}, decision{writer: "b", text: "kept"}
	upgraded := decision{writer: "u", upgraded: true, text: "upgraded"}
	for name, c := range map[string]struct {
		events []event
		valid  bool
	}{
		"first proposal wins":              {[]event{{a, dropped}, {b, dropped}, {read, dropped}}, true},
		"second proposal wins":             {[]event{{a, dropped}, {b, kept}}, false},
		"decision is lost":                 {[]event{{a, dropped}, {read, decision{}}}, false},
		"decision changes":                 {[]event{{a, dropped}, {read, decision{writer: "a", drop: true, text: "later"}}}, false},
		"indeterminate write applied":      {[]event{{b, indeterminate{}}, {read, kept}, {a, kept}}, true},
		"indeterminate write not applied":  {[]event{{b, indeterminate{}}, {a, dropped}}, true},
		"indeterminate write applied late": {[]event{{b, indeterminate{}}, {read, decision{}}, {read, kept}}, true},
		"decision without proposal":        {[]event{{a, dropped}, {read, kept}}, false},
		"proposal accepted":                {[]event{{b, decision{writer: "b"}}, {read, kept}}, true},
		"conflicting proposals accepted":   {[]event{{b, decision{writer: "b"}}, {a, decision{writer: "a", drop: true}}}, false},
		"drop upgraded":                    {[]event{{a, dropped}, {up, decision{writer: "u"}}, {read, upgraded}}, true},
		"keep upgraded":                    {[]event{{b, kept}, {up, decision{writer: "u"}}}, false},
		"stale drop after upgrade":         {[]event{{a, dropped}, {up, decision{writer: "u"}}, {read, dropped}, {read, upgraded}}, true},
		"upgrade before first response":    {[]event{{a, accepted{}}, {up, decision{writer: "u"}}, {read, upgraded}}, true},
		"drop without proposal":            {[]event{{up, decision{writer: "u"}}, {read, dropped}}, false},
		"upgrade not requested":            {[]event{{a, dropped}, {b, decision{writer: "b"}}}, false},
		"outdated epoch":                   {[]event{{proposal{writer: "b", epoch: 3}, decision{writer: "b", epoch: 2, text: "kept"}}}, false},
		"newer epoch":                      {[]event{{proposal{writer: "b", epoch: 3}, decision{writer: "b", epoch: 4, text: "kept"}}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory()
			for _, e := range c.events {
				h.add("trace", 0, h.now(), e.input, e.output)
			}
			require.Equal(t, c.valid, h.check(t.TempDir()) == nil)
		})
	}
}

func TestVersionModel(t *testing.T) {
	ab, ac, bc := change{"a", "b"}, change{"a", "c"}, change{"b", "c"}
	for name, c := range map[string]struct {
		events []event
		valid  bool
	}{
		"sequential changes":           {[]event{{ab, version{"b", 2}}, {bc, version{"c", 3}}}, true},
		"two changes from one version": {[]event{{ab, version{"b", 2}}, {ac, version{"c", 3}}}, false},
		"stale change rejected":        {[]event{{ab, version{"b", 2}}, {ac, stale{}}}, true},
		"valid change rejected":        {[]event{{ab, stale{}}}, false},
		"rejected change applied":      {[]event{{ab, stale{}}, {bc, version{"c", 3}}}, false},
		"indeterminate change applied": {[]event{{ab, indeterminate{}}, {bc, version{"c", 3}}}, true},
		"skipped epoch":                {[]event{{ab, version{"b", 3}}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory()
			h.define("value", versionModel(version{"a", 1}))

			for _, e := range c.events {
				h.add("value", 0, h.now(), e.input, e.output)
			}
			require.Equal(t, c.valid, h.check(t.TempDir()) == nil)
		})
	}
}

func TestLedgerDetectsViolations(t *testing.T) {
	dropped, kept := decision{drop: true, text: "dropped"}, decision{text: "kept"}
	upgraded := decision{upgraded: true, text: "upgraded"}
	for wantErr, record := range map[string]func(*ledger){
		"": func(l *ledger) {
			l.recordDecision("t", dropped)
			l.recordDecision("t", upgraded)
			l.recordDecision("t", dropped)
			l.recordUndecided("t", 5)
		},
		"decided twice": func(l *ledger) { l.recordDecision("t", dropped); l.recordDecision("t", kept) },
		"then upgraded": func(l *ledger) { l.recordDecision("t", kept); l.recordDecision("t", upgraded) },
		"is lost":       func(l *ledger) { l.recordObserved("t", 4); l.recordUndecided("t", 5) },
		"two hold": func(l *ledger) {
			l.recordGrant(leaseGrant{"a", 1, time.Unix(9, 0)}, 0, time.Unix(8, 0))
			l.recordGrant(leaseGrant{"b", 2, time.Unix(9, 0)}, 1, time.Unix(8, 0))
		},
		"after token": func(l *ledger) { l.recordGrant(leaseGrant{"a", 1, time.Unix(9, 0)}, 2, time.Unix(8, 0)) },
		"two policy":  func(l *ledger) { l.recordPolicySet(1, "a"); l.recordPolicySet(1, "b") },
	} {
		l := newLedger()
		record(l)
		if err := l.err(); wantErr == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, wantErr)
		}
	}
}

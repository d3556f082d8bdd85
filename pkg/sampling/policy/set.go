package policy

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxPolicies  = 100
	maxBudgets   = 20
	maxNameBytes = 64
	maxSetBytes  = 256 << 10 // the set is one entry of the log, and is read by every node that decides
	nameAlphabet = "abcdefghijklmnopqrstuvwxyz0123456789-_./"
)

// Set is a policy set made ready to judge. It does not change; many goroutines may use it. The zero value drops
// every trace.
type Set struct {
	policies   []policy
	budgets    []budget
	thresholds map[keyName]threshold.Threshold
}

// none stands for "no policy" and "no budget" where the number of one is expected.
const none = -1

// policy is one with what does not depend on the trace worked out.
type policy struct {
	name, service   string
	expire          time.Time // zero: never
	drop, otherwise bool
	lasts           bool                // what it has matched it keeps, whatever spans are still to come
	threshold       threshold.Threshold // without a budget
	budget          int
	keys            []keyField
	matches         test
	reasons         reasons
}

// Validate lists every fault of a set, each with the path of its field.
func Validate(m *samplingv1.PolicySet) []Fault {
	_, faults := Compile(m)
	return faults
}

// Compile readies a set, and lists its faults as Validate does. A policy with a fault, or of a kind that is not known, matches
// no trace: a set that a newer version wrote must not stop an older one.
func Compile(m *samplingv1.PolicySet) (*Set, []Fault) {
	s, c := &Set{thresholds: map[keyName]threshold.Threshold{}}, &compiler{}
	if n := len(m.GetPolicies()); n > maxPolicies {
		c.fault("policies", "%d policies, want at most %d", n, maxPolicies)
		return s, c.faults
	}
	own := &samplingv1.PolicySet{Policies: m.GetPolicies(), Budgets: m.GetBudgets()}
	if n := proto.Size(own); n > maxSetBytes {
		c.fault("policies", "%d bytes, want at most %d", n, maxSetBytes)
	}
	s.budgets = c.budgets(m.GetBudgets())
	names := map[string]int{}
	for i, p := range m.GetPolicies() {
		before := len(c.faults)
		ready := c.policy(fmt.Sprintf("policies[%d]", i), p, s.budgets)
		c.once(names, "policies", i, p.GetName())
		if len(c.faults) == before {
			s.policies = append(s.policies, ready)
		}
	}
	for _, t := range m.GetThresholds() {
		if th, err := threshold.Parse(t.GetThreshold()); err == nil {
			s.thresholds[keyName{t.GetPolicy(), t.GetKey()}] = th
		}
	}
	return s, c.faults
}

func (c *compiler) policy(path string, p *samplingv1.Policy, budgets []budget) policy {
	c.name(path+".name", p.GetName())
	ready := policy{name: p.GetName(), service: p.GetService(), otherwise: p.GetOtherwise(), budget: none}
	if t := p.GetExpireTime(); t != nil {
		if t.CheckValid() != nil {
			c.fault(path+".expire_time", "%d s and %d ns, want a valid time", t.GetSeconds(), t.GetNanos())
		}
		ready.expire = t.AsTime()
	}
	ready.matches = c.rule(path, p, wholeTrace)
	switch share := p.GetShare().(type) {
	case *samplingv1.Policy_Ratio:
		ready.threshold = c.ratio(path+".ratio", share.Ratio)
	case *samplingv1.Policy_Drop:
		ready.drop = share.Drop
	case *samplingv1.Policy_Budget:
		ready.budget = slices.IndexFunc(budgets, func(b budget) bool { return b.name == share.Budget })
		if ready.budget == none {
			c.fault(path+".budget", "%q, want the name of one of the budgets", share.Budget)
		}
	}
	if r := p.GetProbabilistic(); r != nil {
		ready.threshold = c.ratio(path+".probabilistic.ratio", r.GetRatio())
		if ready.drop || p.GetShare() != nil && !p.GetDrop() {
			c.fault(path, "a share beside probabilistic, want one of them")
		}
	}
	c.keyFields(path, p, &ready)
	ready.reasons = explain(p)
	ready.lasts = !ready.drop && !ready.otherwise && ready.budget == none && ready.threshold == 0 && lasting(p)
	return ready
}

func (c *compiler) ratio(path string, ratio float64) threshold.Threshold {
	t, err := threshold.FromProbability(ratio, threshold.DefaultPrecision)
	if err != nil {
		c.fault(path, "%v", err)
	}
	return t
}

func (c *compiler) name(path, name string) {
	if n := len(name); n < 1 || n > maxNameBytes {
		c.fault(path, "%d characters, want 1 to %d", n, maxNameBytes)
	} else if strings.Trim(name, nameAlphabet) != "" {
		c.fault(path, "%q, want only a-z, 0-9, '-', '_', '.' and '/'", name)
	}
}

// once notes that number i of a list is called name.
func (c *compiler) once(names map[string]int, list string, i int, name string) {
	if first, seen := names[name]; seen {
		c.fault(fmt.Sprintf("%s[%d].name", list, i), "%q is also %s[%d], want each name once", name, list, first)
		return
	}
	names[name] = i
}

func (c *compiler) budgets(list []*samplingv1.Budget) []budget {
	if n := len(list); n > maxBudgets {
		c.fault("budgets", "%d budgets, want at most %d", n, maxBudgets)
		return nil
	}
	ready, names := make([]budget, len(list)), map[string]int{}
	for i, m := range list {
		path := fmt.Sprintf("budgets[%d]", i)
		c.name(path+".name", m.GetName())
		c.once(names, "budgets", i, m.GetName())
		b, most, bounds := budget{name: m.GetName()}, math.MaxFloat64, "more than 0 and finite"
		var field string
		switch target := m.GetTarget().(type) {
		case *samplingv1.Budget_TracesPerSecond:
			b.unit, b.amount, field = perTrace, target.TracesPerSecond, "traces_per_second"
		case *samplingv1.Budget_SpansPerSecond:
			b.unit, b.amount, field = perSpan, target.SpansPerSecond, "spans_per_second"
		case *samplingv1.Budget_BytesPerSecond:
			b.unit, b.amount, field = perByte, target.BytesPerSecond, "bytes_per_second"
		case *samplingv1.Budget_Ratio:
			b.unit, b.amount, field, most, bounds = ofMatching, target.Ratio, "ratio", 1, "more than 0 to 1"
		default:
			c.fault(path, "no target that is known, want one")
			continue
		}
		if !(b.amount > 0 && b.amount <= most) { // also not NaN
			c.fault(path+"."+field, "%v, want %s", b.amount, bounds)
		}
		ready[i] = b
	}
	return ready
}

func (p *policy) applies(t *Trace, now time.Time) bool {
	if !p.expire.IsZero() && now.After(p.expire) {
		return false
	}
	if p.service != "" && !hasService(t.Spans, p.service) {
		return false
	}
	return p.matches(t, none)
}

func hasService(spans Spans, name string) bool {
	for i := range spans.Len() {
		if spans.Service(i) == name {
			return true
		}
	}
	return false
}

// AttributeKeys lists the attributes that the policies look at, sorted, each once. Expressions are not looked into.
func AttributeKeys(m *samplingv1.PolicySet) []string {
	var keys []string
	var look func(m proto.Message)
	look = func(m proto.Message) {
		switch _, rule := ruleOf(m); r := rule.(type) {
		case *samplingv1.AttributeRule:
			keys = append(keys, r.GetKey())
		case *samplingv1.ConditionList:
			for _, c := range r.GetConditions() {
				look(c)
			}
		}
	}
	for _, p := range m.GetPolicies() {
		look(p)
		for _, f := range p.GetKeyFields() {
			if of, attr, ok := strings.Cut(f, "."); ok && (of == "span" || of == "resource") {
				keys = append(keys, attr)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

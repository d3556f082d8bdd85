package incident

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
)

// diagnosed is a harm with the fields of its cause, which defaults to its owner.
type diagnosed struct {
	harm
	causeID, errorText, node, object string
}

func (d diagnosed) explainedAt(present time.Duration) Explained {
	e := Explained{Group: Group{d.at(present)}, CauseID: d.owner, Error: d.errorText, Node: d.node, Object: d.object}
	if d.causeID != "" {
		e.CauseID = d.causeID
	}

	return e
}

func TestExplanationLinksAFirstPage(t *testing.T) {
	slowDatabase := diagnosed{harm: harm{kind: detect.Slow, owner: "postgres", client: "orders"}}
	lateFailures := harm{kind: detect.Failed, owner: "orders", start: time.Minute, wait: 2 * time.Second}

	failing := func(owner string) harm { return harm{kind: detect.Failed, owner: owner} }
	slow := func(owner string) harm { return harm{kind: detect.Slow, owner: owner} }

	for _, c := range []struct {
		name        string
		first, next diagnosed
		facts       []*fact.Fact
		want        string
	}{
		{
			name:  "timeouts during a slowdown",
			first: slowDatabase,
			next:  diagnosed{harm: lateFailures, errorText: "context deadline exceeded"},
			want:  "orders waits for postgres.",
		},
		{
			name:  "another error during a slowdown",
			first: slowDatabase,
			next:  diagnosed{harm: lateFailures, errorText: "invoice has no currency"},
		},
		{
			name:  "one DNS resolver",
			first: diagnosed{harm: failing("orders"), errorText: "lookup tax on 10.96.0.10:53: server misbehaving"},
			next:  diagnosed{harm: failing("admin"), errorText: "lookup mail on 10.96.0.10:53: server misbehaving"},
			want:  "Both began to fail at 10.96.0.10:53 together.",
		},
		{
			name:  "the loopback address",
			first: diagnosed{harm: failing("orders"), errorText: "connect ECONNREFUSED 127.0.0.1:6379"},
			next:  diagnosed{harm: failing("admin"), errorText: "connect ECONNREFUSED 127.0.0.1:6379"},
		},
		{
			name:  "faulty replicas on one node",
			first: diagnosed{harm: failing("orders"), node: "node-3"},
			next:  diagnosed{harm: failing("billing"), node: "node-3"},
			want:  "The only faulty replicas of billing and orders run on node-3.",
		},
		{
			name:  "such replicas with an edit each",
			first: diagnosed{harm: failing("orders"), node: "node-3", object: "ConfigMap/shop/orders"},
			next:  diagnosed{harm: failing("billing"), node: "node-3", object: "Deployment/shop/billing"},
		},
		{
			name:  "a service without spans for its queries",
			first: diagnosed{harm: slow("search")},
			next:  slowDatabase,
			want:  "search has no spans for its queries, and its symptoms began together with the symptoms of postgres.",
		},
		{
			name:  "such a service in another system",
			first: diagnosed{harm: harm{kind: detect.Slow, service: "admin", owner: "admin"}},
			next:  slowDatabase,
		},
		{
			name:  "two slow services",
			first: diagnosed{harm: slow("orders")},
			next:  diagnosed{harm: slow("billing")},
		},
		{
			name:  "three slow services",
			first: diagnosed{harm: slow("orders")},
			next:  diagnosed{harm: slow("billing")},
			facts: []*fact.Fact{{Symptom: fact.SelfTime, Entity: "web", Strength: 1}},
			want:  "3 services became slow together.",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			present := c.next.start + 30*time.Second

			facts := cause.Input{Facts: c.facts, Entities: map[string]cause.Entity{
				"search": {IsTraced: true}, "admin": {IsTraced: true}, "postgres": {Kind: evidence.Database},
			}}

			index, reason := FindExplained([]Explained{c.first.explainedAt(present)}, c.next.explainedAt(present), facts, shopGraph)
			assert.Equal(t, c.want, reason)
			assert.Equal(t, c.want != "", index == 0)
		})
	}
}

func TestGuessedStoreLinksOnlyHarmThatBeginsWithIt(t *testing.T) {
	const present = 2 * time.Minute

	outage := diagnosed{harm: harm{kind: detect.Failed, owner: "postgres", client: "orders"}}.explainedAt(present)

	for start, want := range map[time.Duration]bool{10 * time.Second: true, time.Minute: false} {
		slow := diagnosed{harm: harm{kind: detect.Slow, service: "admin", owner: "admin", start: start}, causeID: "postgres"}
		assert.Equal(t, want, SharesCause(outage, slow.explainedAt(present), shopGraph), start)
	}
}

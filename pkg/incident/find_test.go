package incident

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/detect"
)

func TestAlertJoinsTheIncidentOfItsOnset(t *testing.T) {
	const (
		together = "their symptoms began together."
		refused  = "could not connect to server at db-proxy: too many clients"
	)

	slowDatabase := harm{kind: detect.Slow, owner: "postgres", client: "orders"}
	failingDatabase := harm{kind: detect.Failed, owner: "postgres", client: "orders", message: "read-only"}

	for _, c := range []struct {
		name        string
		first, next harm
		// want is empty if next opens an incident.
		want string
	}{
		{
			name:  "two callees of one service fail together",
			first: harm{kind: detect.Failed, owner: "orders", message: "disk full"},
			next:  harm{kind: detect.Failed, owner: "search", message: "no index", start: 25 * time.Second},
			want:  together,
		},
		{
			name:  "the second callee fails later",
			first: harm{kind: detect.Failed, owner: "orders", message: "disk full"},
			next:  harm{kind: detect.Failed, owner: "search", message: "no index", start: 45 * time.Second},
		},
		{
			name:  "no call connects two services that fail together",
			first: failingDatabase,
			next:  harm{kind: detect.Failed, service: "admin", owner: "admin"},
		},
		{
			name:  "the log of a proxy whose calls are unknown",
			first: failingDatabase,
			next:  harm{kind: detect.NewErrorLog, service: "nginx", owner: "nginx"},
			want:  together,
		},
		{
			name:  "the log of a proxy in another environment",
			first: harm{kind: detect.Failed, service: "web,environment=prod", owner: "web,environment=prod"},
			next:  harm{kind: detect.NewErrorLog, service: "nginx,environment=test", owner: "nginx,environment=test"},
		},
		{
			name:  "a queue fills while the fault spreads",
			first: failingDatabase,
			next:  harm{kind: detect.Backlog, service: "search", owner: "search", start: 90 * time.Second},
			want:  "search has further symptoms of this fault.",
		},
		{
			name:  "the queue of an unaffected service fills much later",
			first: failingDatabase,
			next:  harm{kind: detect.Backlog, service: "search", owner: "search", start: 10 * time.Minute},
		},
		{
			name:  "a later client has the same error at the same origin",
			first: failingDatabase,
			next:  harm{kind: detect.Failed, service: "billing", owner: "postgres", client: "billing", message: "read-only", start: time.Hour},
			want:  "postgres has further symptoms of this fault.",
		},
		{
			name:  "a later alert has another error at the same origin",
			first: failingDatabase,
			next:  harm{kind: detect.Failed, owner: "postgres", client: "orders", message: "disk full", start: 5 * time.Minute},
		},
		{
			name:  "failures begin during a long slowdown",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "postgres", client: "orders", start: 10 * time.Minute},
		},
		{
			name:  "the origin becomes slow during a long outage",
			first: failingDatabase,
			next:  harm{kind: detect.Slow, owner: "postgres", client: "orders", start: 10 * time.Minute},
		},
		{
			name:  "the origin is slow while it recovers",
			first: harm{kind: detect.Failed, owner: "postgres", client: "orders", last: 10 * time.Minute},
			next:  harm{kind: detect.Slow, owner: "postgres", client: "orders", start: 10 * time.Minute},
			want:  "postgres has further symptoms of this fault.",
		},
		{
			name:  "a later slowdown has another origin",
			first: slowDatabase,
			next:  harm{kind: detect.Slow, owner: "orders", start: time.Minute},
		},
		{
			name:  "the spans of requests that hang show their origin",
			first: harm{kind: detect.Unfinished, owner: "web"},
			next:  harm{kind: detect.Slow, owner: "search", client: "web", start: 10 * time.Minute},
			want:  "search has further symptoms of this fault.",
		},
		{
			name:  "two services without calls between them have one error",
			first: harm{kind: detect.Failed, owner: "web", message: refused},
			next:  harm{kind: detect.Failed, service: "admin", owner: "admin", message: refused},
			want:  together,
		},
		{
			name:  "two services without calls between them fail at one DNS resolver",
			first: harm{kind: detect.Failed, owner: "web", message: "dial tcp: lookup orders on 10.96.0.10:53: i/o timeout"},
			next:  harm{kind: detect.Failed, service: "admin", owner: "admin", message: "dial tcp: lookup mail on 10.96.0.10:53: i/o timeout"},
			want:  together,
		},
		{
			name:  "a client of the slow origin times out",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "orders", client: "web", message: "context deadline exceeded", start: time.Minute, wait: 5 * time.Second},
			want:  "orders has further symptoms of this fault.",
		},
		{
			name:  "a client of the slow origin has an error of its own",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "orders", message: "invoice has no currency", start: time.Minute},
		},
		{
			name:  "a client of the slow origin fails at once",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "orders", client: "web", start: time.Minute, wait: time.Millisecond},
		},
		{
			name:  "an affected service logs errors late in an outage",
			first: failingDatabase,
			next:  harm{kind: detect.NewErrorLog, owner: "web", message: "circuit is open", start: 10 * time.Minute},
			want:  "web has further symptoms of this fault.",
		},
		{
			name:  "an affected service logs errors late in a slowdown",
			first: slowDatabase,
			next:  harm{kind: detect.NewErrorLog, owner: "web", message: "invalid host header", start: 10 * time.Minute},
		},
		{
			name:  "a page does not join a resolved incident",
			first: harm{kind: detect.Failed, owner: "orders", last: time.Minute, isOver: true},
			next:  harm{kind: detect.Failed, owner: "orders", start: 3 * time.Minute},
		},
		{
			name:  "a late notice of an affected service",
			first: failingDatabase,
			next:  harm{kind: detect.SkippedCall, service: "orders", owner: "orders", start: time.Hour, isNotice: true},
			want:  "orders has further symptoms of this fault.",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			present := c.next.start + 30*time.Second

			index, reason := Find([]Group{{c.first.at(present)}}, c.next.at(present), shopGraph)
			assert.Equal(t, c.want, reason)
			assert.Equal(t, c.want != "", index == 0)
		})
	}
}

func TestAlertPrefersTheIncidentWithItsOnset(t *testing.T) {
	const onset, present = 10 * time.Minute, 11 * time.Minute

	old := harm{kind: detect.Slow, owner: "orders"}.at(present)
	fresh := harm{kind: detect.Failed, owner: "search", start: onset}.at(present)
	log := harm{kind: detect.NewErrorLog, owner: "web", start: onset}.at(present)

	index, _ := Find([]Group{{old}, {fresh}}, log, shopGraph)
	assert.Equal(t, 1, index)
}

func TestAlertPrefersTheIncidentOfItsSystem(t *testing.T) {
	shop := harm{kind: detect.Failed, owner: "orders"}.at(time.Minute)
	admin := harm{kind: detect.Failed, service: "admin", owner: "admin"}.at(time.Minute)

	for sender, want := range map[string]int{"billing": 0, "admin": 1} {
		log := harm{kind: detect.NewErrorLog, service: sender, owner: sender}.at(time.Minute)

		index, _ := Find([]Group{{shop}, {admin}}, log, shopGraph)
		assert.Equal(t, want, index, sender)
	}
}

package incident

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/summary"
)

// shopGraph is web -> (orders -> postgres, billing -> postgres, search), and an unrelated service admin. The proxy nginx
// sends only logs.
var shopGraph = alert.Graph{
	"web":      {IsTraced: true, Uses: []string{"billing", "orders", "search"}},
	"orders":   {IsTraced: true, Uses: []string{"postgres"}, UsedBy: []string{"web"}},
	"billing":  {IsTraced: true, Uses: []string{"postgres"}, UsedBy: []string{"web"}},
	"search":   {IsTraced: true, UsedBy: []string{"web"}},
	"postgres": {UsedBy: []string{"billing", "orders"}},
	"admin":    {IsTraced: true},
	"nginx":    {},
}

// harm describes an alert of the requests to web, unless service is set.
type harm struct {
	kind                            detect.Kind
	service, owner, client, message string
	// The harm lasts from start to last, which defaults to the present.
	start, last time.Duration
	// wait is the duration of a failed request.
	wait             time.Duration
	isNotice, isOver bool
}

func (h harm) at(present time.Duration) *alert.Alert {
	const base, requests = 1_000_000_000, 100

	a := &alert.Alert{Severity: alert.Warning, Start: base + h.start.Milliseconds(), Last: base + present.Milliseconds()}
	a.Kind = h.kind
	a.Blame = alert.Blame{ServiceID: "web", OwnerID: h.owner, ClientID: h.client}
	a.Total = detect.Tally{Requests: requests, Harmed: requests, AddedSeconds: requests * h.wait.Seconds()}

	if h.service != "" {
		a.ServiceID = h.service
	}
	if h.last != 0 {
		a.Last = base + h.last.Milliseconds()
	}
	if h.isNotice {
		a.Severity = alert.Notice
	}
	if h.isOver {
		a.Resolved = a.Last + time.Minute.Milliseconds()
	}
	if h.message != "" {
		a.Parts = []alert.Part{{Key: summary.Key{Step: summary.Step{Message: summary.Message{Template: h.message}}}, Count: requests}}
	}

	a.Service = a.ServiceID

	return a
}

func TestAlertJoinsAnIncidentOnlyForAReason(t *testing.T) {
	const refused = "could not connect to server at db-proxy: too many clients"

	slowDatabase := harm{kind: detect.Slow, owner: "postgres", client: "orders"}
	failingDatabase := harm{kind: detect.Failed, owner: "postgres", client: "orders", message: "read-only"}

	for _, c := range []struct {
		name        string
		first, next harm
		want        string
	}{
		{
			name:  "another client of a shared database",
			first: failingDatabase,
			next:  harm{kind: detect.Failed, service: "billing", owner: "postgres", client: "billing", start: time.Hour},
			want:  "postgres has the same kind of symptom.",
		},
		{
			name:  "the caller of the client times out while it waits",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "orders", client: "web", start: time.Minute, wait: 5 * time.Second},
			want:  "orders waits for postgres.",
		},
		{
			name:  "failures in the own code of the client need their explanation",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "orders", start: 10 * time.Second, wait: 5 * time.Second},
		},
		{
			name:  "the calls of one client to two targets fail together",
			first: harm{kind: detect.Failed, owner: "tax.example", client: "web"},
			next:  harm{kind: detect.Failed, owner: "mail.example", client: "web"},
			want:  "The calls from web to mail.example and to tax.example began to fail together.",
		},
		{
			name:  "the calls to the second target fail later",
			first: harm{kind: detect.Failed, owner: "tax.example", client: "web"},
			next:  harm{kind: detect.Failed, owner: "mail.example", client: "web", start: time.Minute},
		},
		{
			name:  "a slowdown explains no failure that occurs at once",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "orders", start: time.Minute, wait: 5 * time.Millisecond},
		},
		{
			name:  "two callees of one service fail together",
			first: harm{kind: detect.Failed, owner: "orders"},
			next:  harm{kind: detect.Failed, owner: "search"},
		},
		{
			name:  "two services report the same error together",
			first: harm{kind: detect.Failed, owner: "orders", message: refused},
			next:  harm{kind: detect.Failed, owner: "search", message: refused},
			want:  "search and orders began to have the same error together.",
		},
		{
			name:  "a service without spans for its queries",
			first: failingDatabase,
			next:  harm{kind: detect.Failed, owner: "billing"},
			want:  "billing depends on postgres, and their symptoms began together.",
		},
		{
			name:  "the log of a proxy whose place is unknown",
			first: failingDatabase,
			next:  harm{kind: detect.NewErrorLog, service: "nginx", owner: "nginx"},
			want:  "the users of nginx are unknown, and its symptoms began together with the symptoms of postgres.",
		},
		{
			name:  "timing alone links nothing",
			first: failingDatabase,
			next:  harm{kind: detect.NewErrorLog, service: "admin", owner: "admin"},
		},
		{
			name:  "failures during a long slowdown are a new fault",
			first: slowDatabase,
			next:  harm{kind: detect.Failed, owner: "postgres", client: "orders", start: 10 * time.Minute},
		},
		{
			name:  "another error after a pause is a new fault",
			first: harm{kind: detect.Failed, owner: "postgres", client: "orders", message: "read-only", last: 30 * time.Second},
			next:  harm{kind: detect.Failed, owner: "postgres", client: "orders", message: "disk full", start: 5 * time.Minute},
		},
		{
			name:  "a page does not join a resolved incident",
			first: harm{kind: detect.Failed, owner: "orders", last: time.Minute, isOver: true},
			next:  harm{kind: detect.Failed, owner: "orders", start: 3 * time.Minute},
		},
		{
			name:  "a late notice of a party",
			first: failingDatabase,
			next:  harm{kind: detect.SkippedCall, service: "orders", owner: "orders", start: time.Hour, isNotice: true},
			want:  "orders has further symptoms.",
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

func TestNoticesDecideNothingInAnIncidentThatPages(t *testing.T) {
	const present = 10 * time.Minute

	notice := harm{kind: detect.NewErrorLog, owner: "orders", isNotice: true}.at(present)
	page := harm{kind: detect.Failed, owner: "postgres", start: time.Minute, last: 3 * time.Minute, isOver: true}.at(present)

	assert.True(t, Group{notice}.IsOpen())

	g := Group{notice, page}
	start, last := g.Range()

	assert.False(t, g.IsOpen())
	assert.Same(t, page, g.Lead())
	assert.Equal(t, []int64{page.Start, page.Last}, []int64{start, last})
}

func TestJobsStopWhenCallsWithoutATargetFail(t *testing.T) {
	calls := harm{kind: detect.Failed, owner: "web", message: "connection refused"}.at(time.Minute)
	jobs := harm{kind: detect.StoppedWork, service: "admin", owner: "admin"}.at(time.Minute)
	jobs.Class = detect.Job

	for role, want := range map[summary.Role]int{summary.Call: 0, summary.Request: -1} {
		calls.Parts[0].Role = role

		index, _ := Find([]Group{{calls}}, jobs, shopGraph)
		assert.Equal(t, want, index)
	}
}

func TestErrorLogJoinsFailuresRatherThanASlowdown(t *testing.T) {
	slow := harm{kind: detect.Slow, owner: "postgres", client: "orders"}.at(time.Minute)
	failed := harm{kind: detect.Failed, owner: "orders"}.at(time.Minute)

	for _, sender := range []string{"orders", "web"} {
		index, _ := Find([]Group{{slow}, {failed}}, harm{kind: detect.NewErrorLog, service: sender, owner: sender}.at(time.Minute), shopGraph)
		assert.Equal(t, 1, index, sender)
	}
}

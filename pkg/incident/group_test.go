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

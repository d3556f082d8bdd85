package incident

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/detect"
)

func TestOtherOriginsAreNotExplainedByTheCause(t *testing.T) {
	const readOnly = "cannot execute INSERT in a read-only transaction"

	database := harm{kind: detect.Failed, owner: "postgres", client: "orders", message: readOnly}

	for _, c := range []struct {
		name, cause string
		next        harm
		want        []string
	}{
		{name: "an independent service", cause: "postgres", next: harm{kind: detect.Slow, owner: "search"}, want: []string{"search"}},
		{name: "that service is the cause", cause: "search", next: harm{kind: detect.Slow, owner: "search"}, want: []string{"postgres"}},
		{name: "a user of the cause", cause: "postgres", next: harm{kind: detect.Failed, owner: "billing", message: "no invoice"}},
		{name: "a dependency of the cause", cause: "orders", next: harm{kind: detect.Slow, owner: "postgres", client: "billing"}},
		{name: "the same error", cause: "postgres", next: harm{kind: detect.Failed, owner: "search", message: readOnly}},
		{name: "a notice", cause: "postgres", next: harm{kind: detect.Slow, owner: "search", isNotice: true}},
		{name: "work that stops in the same system", cause: "postgres", next: harm{kind: detect.StoppedWork, owner: "search"}},
		{name: "the log of a proxy", cause: "postgres", next: harm{kind: detect.NewErrorLog, service: "nginx", owner: "nginx"}},
		{name: "a bad state", cause: "postgres", next: harm{kind: "crash_loop", owner: "search"}, want: []string{"search"}},
		{
			name: "work that stops in another system", cause: "postgres",
			next: harm{kind: detect.StoppedWork, service: "admin", owner: "admin"}, want: []string{"admin"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := Group{database.at(time.Minute), c.next.at(time.Minute)}
			assert.Equal(t, c.want, g.OtherOrigins(c.cause, shopGraph))
		})
	}
}

func TestSlowdownAndImmediateFailuresDoNotExplainEachOther(t *testing.T) {
	slow := harm{kind: detect.Slow, owner: "postgres", client: "orders"}.at(time.Minute)
	failed := harm{kind: detect.Failed, owner: "orders", message: "invoice has no currency"}.at(time.Minute)

	assert.Equal(t, []string{"orders"}, Group{slow, failed}.OtherOrigins("postgres", shopGraph))
	assert.Equal(t, []string{"postgres"}, Group{slow, failed}.OtherOrigins("orders", shopGraph))

	const timeoutSeconds = 5

	failed.Total.AddedSeconds = timeoutSeconds * failed.Total.Harmed
	assert.Equal(t, []string{"orders"}, Group{slow, failed}.OtherOrigins("postgres", shopGraph), "the error gives another reason")

	failed.Parts[0].Template = "context deadline exceeded"
	assert.Empty(t, Group{slow, failed}.OtherOrigins("postgres", shopGraph))
}

func TestFixNeedNotEndAnotherFault(t *testing.T) {
	const present = 5 * time.Minute

	fixed := harm{kind: detect.Failed, owner: "orders", last: time.Minute, isOver: true}.at(present)
	other := harm{kind: detect.Failed, owner: "search"}.at(present)
	log := harm{kind: detect.NewErrorLog, owner: "web"}.at(present)

	assert.Equal(t, Group{fixed}, Group{fixed, other}.WithoutOrigins([]string{"search"}))
	assert.Equal(t, Group{other, log}, Group{other, log}.WithoutOrigins([]string{"search"}), "the cause has no symptom")
}

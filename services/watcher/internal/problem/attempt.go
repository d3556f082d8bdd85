package problem

import (
	"bytes"
	"time"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// attempt is a rejected attempt of a controller to create a pod.
type attempt struct {
	message string
	// time and count come from its event, if there is one.
	time  time.Time
	count int64
	// policies are the objects to which the message refers, and states their desired states at that time.
	policies []kube.Object
	states   [][]byte
}

// followAttempt returns the policies that have rejected the latest attempt of a controller, and whether one of them has
// changed since. policies has those that the message refers to now, which excludes a deleted one that it does not name.
func (e *evaluation) followAttempt(c *object.Object, message string, policies []kube.Object) (rejecting []kube.Object, hasChanged bool) {
	latest := attempt{message: message, policies: policies}
	if event := e.ns.LastEvent(c, "FailedCreate", ""); event != nil {
		latest.time = event.Last
		latest.count = event.Count
	}

	for _, id := range policies {
		latest.states = append(latest.states, e.desiredState(id))
	}

	// The event of an attempt can arrive after the deletion of its policy.
	known, isKnown := e.before.attempts[c.Object]
	isSameAttempt := known.time.Equal(latest.time) && known.count == latest.count

	if isKnown && known.message == message && (isSameAttempt || len(policies) == 0) && len(known.policies) > 0 {
		latest = known
	}

	e.after.attempts[c.Object] = latest

	for i, id := range latest.policies {
		hasChanged = hasChanged || !bytes.Equal(latest.states[i], e.desiredState(id))
	}
	return latest.policies, hasChanged
}

// desiredState returns nil if the object does not exist.
func (e *evaluation) desiredState(id kube.Object) []byte {
	if o := e.state.Get(id); o != nil {
		return o.Desired
	}
	return nil
}

package spancount

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCacheKeepsOnlyValuesInUse(t *testing.T) {
	var c cache[string, int]
	c.put("used", new(1))
	c.put("unused", new(2))

	for range 2 {
		c.expire()
		require.Equal(t, new(1), c.get("used"))
	}
	require.Nil(t, c.get("unused"))
}

func TestReplacedInstancesLeaveTheirSlots(t *testing.T) {
	const pods, lifetime = 20, 10
	var l limiter
	for minute := range uint64(24 * 60) {
		for pod := range uint64(pods) {
			require.True(t, l.admit(1, minute/lifetime*pods+pod, minute*uint64(time.Minute), maxInstances), minute)
		}
	}
}

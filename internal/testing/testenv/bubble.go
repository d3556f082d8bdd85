package testenv

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// RunInBubble is synctest.Test for a test that opens a Pebble database. No other test may use Pebble at
// the same time.
//
// Pebble (v2.1.7) keeps channels in a global sync.Pool, and a channel must not leave the bubble that made it.
// RunInBubble therefore empties all pools before and after the test.
func RunInBubble(t *testing.T, test func(*testing.T)) {
	t.Helper()

	emptyPools()
	defer emptyPools()

	synctest.Test(t, test)
}

// emptyPools relies on a sync.Pool dropping its items in the second garbage collection.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

package testenv

import "testing"

// SkipIfShort skips a test that processes much data on one goroutine. Under the race detector, such a
// test takes minutes and has little to detect, so "make test-race" sets -short.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow test")
	}
}

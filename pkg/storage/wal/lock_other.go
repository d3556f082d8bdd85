//go:build !unix

package wal

import "os"

// lock is a no-op on platforms without advisory locks.
func lock(*os.File) error { return nil }

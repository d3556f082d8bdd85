#!/usr/bin/env bash
# Pebble v2.1.7: a seek that finds nothing below the iterator's upper bound still loads the next data block.
# A value is never split across blocks, so the seek costs as much as the value that follows the bound.
# The table has small values under the prefix "a" and one value of 4 MiB under "b". The iterator is limited to "a".
# Exits non-zero if the output differs from the expected lines below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat > main.go <<'GO'
package main

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

func main() {
	db := must(pebble.Open("data", &pebble.Options{CacheSize: 1 << 20, MemTableSize: 32 << 20, Logger: quiet{}}))
	for i := range 1000 {
		must(0, db.Set(fmt.Appendf(nil, "a%04d", i), make([]byte, 100), pebble.NoSync))
	}
	must(0, db.Set([]byte("b"), make([]byte, 4<<20), pebble.NoSync))
	must(0, db.Flush())

	for _, key := range []string{"a0500", "a1000"} {
		it := must(db.NewIter(&pebble.IterOptions{LowerBound: []byte("a"), UpperBound: []byte("az")}))
		found := it.SeekGE([]byte(key))
		fmt.Printf("%s: found %v, loaded more than 100 KiB: %v\n", key, found, it.Stats().InternalStats.BlockBytes > 100<<10)
		must(0, it.Close())
	}
}

type quiet struct{ pebble.Logger }

func (quiet) Infof(string, ...any) {}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
GO
export GOWORK=off
go mod init finding 2>/dev/null
go get github.com/cockroachdb/pebble/v2@v2.1.7 2>/dev/null
go mod tidy 2>/dev/null
output=$(go run .)
echo "$output"
[ "$output" = "a0500: found true, loaded more than 100 KiB: false
a1000: found false, loaded more than 100 KiB: true" ]

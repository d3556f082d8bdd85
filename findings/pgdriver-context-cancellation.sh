#!/usr/bin/env bash
# github.com/uptrace/bun/driver/pgdriver v1.2.18 with PostgreSQL 18.6: canceling the context does not
# end a running query. The call blocks until the query completes and then returns no error.
# A context deadline ends the call, but the query continues on the server.
# Exits non-zero if the output differs from the expected lines below.
set -euo pipefail
dir=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -rf "$dir"' EXIT
cd "$dir"
micromamba create -qy -p "$dir/postgresql" -c conda-forge postgresql=18.6 >/dev/null
unprivileged=(env)
if [ "$(id -u)" = 0 ]; then # PostgreSQL does not run as root
	chown nobody .
	unprivileged=(setpriv --reuid=nobody)
fi
"${unprivileged[@]}" postgresql/bin/initdb --no-sync --no-locale -E UTF8 -A trust -U postgres data >/dev/null
"${unprivileged[@]}" postgresql/bin/postgres -D data -h '' -k "$dir" 2>/dev/null &
until postgresql/bin/pg_isready -q -h "$dir" -U postgres; do kill -0 $!; sleep 0.1; done
cat >main.go <<'GO'
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/uptrace/bun/driver/pgdriver"
)

// sleep runs a query that takes 4s. It prints how the call ended.
func sleep(ctx context.Context, db *sql.DB, name string) {
	start := time.Now()
	_, err := db.ExecContext(ctx, "SELECT pg_sleep(4)")
	elapsed := time.Since(start)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = os.ErrDeadlineExceeded // omit the socket path
	}
	var running int
	if err := db.QueryRow("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'").Scan(&running); err != nil {
		panic(err)
	}
	fmt.Printf("%s after 1.1s: returned after %v, error %v, running queries %d\n", name, elapsed.Truncate(time.Second), err, running)
}

func main() {
	const limit = 1100 * time.Millisecond
	db := sql.OpenDB(pgdriver.NewConnector(pgdriver.WithNetwork("unix"), pgdriver.WithAddr(os.Args[1]), pgdriver.WithInsecure(true)))
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(limit, cancel)
	sleep(ctx, db, "cancellation")
	ctx, cancel = context.WithTimeout(context.Background(), limit)
	defer cancel()
	sleep(ctx, db, "deadline")
}
GO
export GOWORK=off
go mod init finding 2>/dev/null
go get github.com/uptrace/bun/driver/pgdriver@v1.2.18 2>/dev/null
output=$(go run -mod=mod . "$dir/.s.PGSQL.5432")
echo "$output"
[ "$output" = "cancellation after 1.1s: returned after 4s, error <nil>, running queries 0
deadline after 1.1s: returned after 1s, error i/o timeout, running queries 1" ]

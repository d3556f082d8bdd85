#!/usr/bin/env bash
# github.com/uptrace/bun v1.2.18 with bunotel and pgdriver: the driver adds server.address to a span only when it
# sends a query. The span of a COMMIT lacks it, and so does that of a query that fails before it has a
# connection. A backend that names databases by their address therefore sees two, of which one has the errors.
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
	"fmt"
	"os"
	"time"

	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/driver/pgdriver"
	"github.com/uptrace/bun/extra/bunotel"
	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	spans := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	pool := sql.OpenDB(pgdriver.NewConnector(pgdriver.WithNetwork("unix"), pgdriver.WithAddr(os.Args[1]), pgdriver.WithInsecure(true)))
	pool.SetMaxOpenConns(1)
	db := bun.NewDB(pool, pgdialect.New()).WithQueryHook(bunotel.NewQueryHook(bunotel.WithTracerProvider(provider)))

	ctx := context.Background()
	tx, err := db.BeginTx(ctx, nil)
	must(err)
	_, err = tx.ExecContext(ctx, "SELECT 1")
	must(err)

	// The transaction holds the only connection.
	limited, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	db.ExecContext(limited, "SELECT 1")
	must(tx.Commit())

	for _, s := range spans.Ended() {
		attributes := attribute.NewSet(s.Attributes()...)
		fmt.Printf("%s: status %s, server.address %v\n", s.Name(), s.Status().Code, attributes.HasValue("server.address"))
	}
}
GO
export GOWORK=off
go mod init finding 2>/dev/null
go get github.com/uptrace/bun{,/dialect/pgdialect,/driver/pgdriver,/extra/bunotel}@v1.2.18 go.opentelemetry.io/otel/sdk@v1.43.0 2>/dev/null
output=$(go run -mod=mod . "$dir/.s.PGSQL.5432")
echo "$output"
[ "$output" = "BEGIN: status Unset, server.address true
SELECT: status Unset, server.address true
SELECT: status Error, server.address false
COMMIT: status Unset, server.address false" ]

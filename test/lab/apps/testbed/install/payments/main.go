// Command payments is the testbed's Go service. It is instrumented with otelhttp and otelsql and
// configured through DATABASE_URL and the standard OTEL_ environment variables.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/XSAM/otelsql"
	_ "github.com/lib/pq"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
)

func main() { log.Fatal(run()) }

func run() error {
	exporter, err := otlptracehttp.New(context.Background())
	if err != nil {
		return fmt.Errorf("create exporter: %w", err)
	}
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithBatcher(exporter)))
	otel.SetTextMapPropagator(propagation.TraceContext{})

	url := os.Getenv("DATABASE_URL")
	attrs := append(otelsql.AttributesFromDSN(url), attribute.String("db.system.name", "postgresql"))
	db, err := otelsql.Open("postgres", url, otelsql.WithAttributes(attrs...))
	if err != nil {
		return fmt.Errorf("open database: %w", err)
	}
	db.SetMaxOpenConns(5)

	listener, err := net.Listen("tcp", net.JoinHostPort(os.Getenv("ADDRESS"), os.Getenv("PORT")))
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.Handle("POST /charges", withSettings("/srv/data/"+os.Getenv("HOST")+".json", charge(db)))
	server := http.Server{Handler: otelhttp.NewHandler(mux, "payments"), ReadHeaderTimeout: time.Minute}
	return server.Serve(listener)
}

// charge records a payment. An empty card violates a constraint of the table.
func charge(db *sql.DB) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		const insert = "INSERT INTO charges (price, card) VALUES ($1, $2) RETURNING id"
		var id int
		if err := db.QueryRowContext(r.Context(), insert, r.FormValue("price"), r.FormValue("card")).Scan(&id); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}

		_, _ = fmt.Fprintf(w, `{"id":%d}`, id)
	}
}

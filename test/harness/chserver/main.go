//go:build cgo

// Chserver serves the ClickHouse HTTP interface on libchdb, the ClickHouse engine as a library. It is
// for tests and local clusters only: it has no authentication, native protocol, asynchronous inserts
// or replication. "make chserver" builds it and installs the library beside it.
package main

import (
	"flag"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

func main() {
	executable, err := os.Executable()
	if err != nil {
		log.Fatal(err)
	}

	library := flag.String("library", filepath.Join(filepath.Dir(executable), "libchdb.so"), "path of libchdb.so")
	dir := flag.String("data", "", "data directory (required)")
	address := flag.String("listen", "127.0.0.1:8123", "listen address")
	flag.Parse()
	if *dir == "" {
		log.Fatal("-data is required")
	}
	// With a relative path, inserts fail in tables that sync their part directories.
	if *dir, err = filepath.Abs(*dir); err != nil {
		log.Fatal(err)
	}
	if err := load(*library); err != nil {
		log.Fatal(err)
	}

	server := http.Server{Addr: *address, Handler: &engine{dir: *dir}, ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServe())
}

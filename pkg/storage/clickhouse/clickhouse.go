// Package clickhouse connects to ClickHouse and creates tables, on a single server or as replicated
// and distributed tables on a cluster. The stores of the services define their own schemas. For spans and
// log records, the package maps OTLP to columns and translates filters to SQL.
package clickhouse

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/ClickHouse/clickhouse-go/v2"
	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"

	"github.com/triflow/triflow/pkg/config/settings"
)

// Config selects a ClickHouse database.
type Config struct {
	URL     settings.Secret `name:"clickhouse" placeholder:"URL" help:"Store data in ClickHouse instead of the data directory, which allows replicas: http[s]://USER:PASSWORD@HOST:8123/DATABASE or clickhouse://HOST:9000/DATABASE. The database must exist."`
	Cluster string          `name:"clickhouse-cluster" placeholder:"NAME" help:"Create replicated and distributed tables on this ClickHouse cluster."`
}

var identifier = regexp.MustCompile(`^[\w-]+$`)

// DB is a connection pool. It is safe for concurrent use.
type DB struct {
	driver.Conn
	database, cluster string
	// quorumSlot is a semaphore that serializes InsertConsistent on a cluster.
	quorumSlot chan struct{}
}

// Open returns a pool that connects on first use, or nil if cfg.URL is empty. Errors do not contain
// the URL, which may hold a password.
func Open(cfg Config) (*DB, error) {
	if cfg.Cluster != "" && (cfg.URL == "" || !identifier.MatchString(cfg.Cluster)) {
		return nil, fmt.Errorf("clickhouse-cluster requires clickhouse and may contain only letters, digits, _ and -, got %q", cfg.Cluster)
	}

	if cfg.URL == "" {
		return nil, nil
	}

	options, err := ParseURL(string(cfg.URL))
	if err != nil {
		return nil, err
	}

	// Writers batch rows themselves, and must know that an insert is stored when it returns.
	options.Settings["async_insert"] = 0
	// Filters parse doubles from their text, and must get the same number as Go.
	options.Settings["precise_float_parsing"] = 1
	if cfg.Cluster != "" {
		maps.Copy(options.Settings, clusterSettings())
	}

	conn, err := clickhouse.Open(options)
	if err != nil {
		return nil, fmt.Errorf("clickhouse: %w", err)
	}

	database := cmp.Or(options.Auth.Database, "default")
	return &DB{Conn: conn, database: database, cluster: cfg.Cluster, quorumSlot: make(chan struct{}, 1)}, nil
}

// ParseURL returns the driver options of a DSN. Errors do not contain its password.
func ParseURL(text string) (*clickhouse.Options, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || !slices.Contains([]string{"http", "https", "clickhouse", "tcp"}, u.Scheme) {
		return nil, errors.New("clickhouse must be a URL with a host and the scheme http, https, clickhouse or tcp")
	}
	// An unescaped /, ? or # in the password moves the rest of it to a part that errors quote.
	if firstKey, _, _ := strings.Cut(u.RawQuery, "="); strings.Contains(u.Path+firstKey+u.Fragment, "@") {
		return nil, errors.New("clickhouse: the characters /, ? and # in a password must be percent-encoded")
	}
	if _, err := url.Parse(u.Query().Get("http_proxy")); err != nil { // the driver's error quotes the URL
		return nil, errors.New("clickhouse: http_proxy must be a URL")
	}
	if query := u.Query(); u.Scheme == "https" && !query.Has("secure") { // the driver requires both
		query.Set("secure", "true")
		u.RawQuery = query.Encode()
	}

	options, err := clickhouse.ParseDSN(u.String())
	if err != nil {
		return nil, fmt.Errorf("clickhouse: %w", err)
	}
	if name := options.Auth.Database; name != "" && !identifier.MatchString(name) {
		return nil, errors.New("clickhouse: the database name may contain only letters, digits, _ and -")
	}
	return options, nil
}

package clickhousetest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

// ClusterName is the name of every Cluster.
const ClusterName = "main"

// Host is one server in the configuration of a Cluster. An empty macro is undefined.
type Host struct {
	Shard, Weight            int
	InternalReplication      bool
	ShardMacro, ReplicaMacro string
	// Table is the name of a table that only this server has, or "".
	Table string
}

// TwoShards returns a valid cluster of two shards with the weights 3 and 4, and two replicas each.
func TwoShards() []Host {
	return []Host{
		{Shard: 1, Weight: 3, InternalReplication: true, ShardMacro: "1", ReplicaMacro: "a"},
		{Shard: 1, Weight: 3, InternalReplication: true, ShardMacro: "1", ReplicaMacro: "b"},
		{Shard: 2, Weight: 4, InternalReplication: true, ShardMacro: "2", ReplicaMacro: "a"},
		{Shard: 2, Weight: 4, InternalReplication: true, ShardMacro: "2", ReplicaMacro: "b"},
	}
}

// Statement is a statement as the client sent it.
type Statement struct {
	Text     string
	Settings url.Values
}

// Cluster records the statements for a cluster, and rewrites them for a single server. It has neither
// shards nor replicas: a distributed table is an ordinary table. It is safe for concurrent use.
type Cluster struct {
	// Server is the database without the rewriting.
	Server *Server

	url      string
	replacer *strings.Replacer

	mu         sync.Mutex // guards the fields below
	statements []Statement
	busy       int // see RejectQuorumInserts
}

var distributedEngine = regexp.MustCompile(` ENGINE = Distributed\(.*`)

// NewCluster creates a database whose system tables describe hosts.
func NewCluster(t testing.TB, hosts []Host) *Cluster {
	t.Helper()

	c := &Cluster{Server: New(t)}

	target, err := url.Parse(c.Server.URL)
	require.NoError(t, err)

	c.replacer = newReplacer(strings.TrimPrefix(target.Path, "/"), hosts)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: target.Scheme, Host: target.Host})

	front := httptest.NewServer(c.handler(proxy))
	t.Cleanup(front.Close)

	target.Host = front.Listener.Addr().String()
	c.url = target.String()

	return c
}

func newReplacer(database string, hosts []Host) *strings.Replacer {
	// The first rows keep the lists from being empty.
	clusters, macros, tables := "('other', 1, 1, false)", "(1, 'other', '')", "('', '')"

	for i, h := range hosts {
		clusters += fmt.Sprintf(", ('%s', %d, %d, %t)", ClusterName, h.Shard, h.Weight, h.InternalReplication)
		macros += fmt.Sprintf(", (%[1]d, 'shard', '%[2]s'), (%[1]d, 'replica', '%[3]s')", i+1, h.ShardMacro, h.ReplicaMacro)
		tables += fmt.Sprintf(", ('%s', '%s')", database, h.Table)
	}

	return strings.NewReplacer(
		" ON CLUSTER '"+ClusterName+"'", "",
		"ENGINE = Replicated", "ENGINE = ",
		"system.clusters", "values('cluster String, shard_num UInt32, shard_weight UInt32, internal_replication UInt8', "+clusters+")",
		"clusterAllReplicas('"+ClusterName+"', system.macros)", "values('_shard_num UInt32, macro String, substitution String', "+macros+")",
		"clusterAllReplicas('"+ClusterName+"', system.tables)", "values('database String, name String', "+tables+")",
	)
}

func (c *Cluster) handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}

		// An insert has its statement in the URL, and its rows in the body.
		body := string(data)
		statement := Statement{Text: r.URL.Query().Get("query"), Settings: r.URL.Query()}

		if statement.Text == "" {
			statement.Text = body
			body = distributedEngine.ReplaceAllString(c.replacer.Replace(body), "")
		}

		if isRejected := c.record(statement); isRejected {
			w.Header().Set("X-ClickHouse-Exception-Code", "286")
			http.Error(w, "Code: 286. DB::Exception: Another quorum insert has been already started. (UNSATISFIED_QUORUM_FOR_PREVIOUS_WRITE)", http.StatusInternalServerError)

			return
		}

		r.Body = io.NopCloser(strings.NewReader(body))
		r.ContentLength = int64(len(body))
		next.ServeHTTP(w, r)
	})
}

func (c *Cluster) record(s Statement) (isRejected bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.statements = append(c.statements, s)

	isRejected = c.busy > 0 && strings.HasPrefix(s.Text, "INSERT") && s.Settings.Has("insert_quorum")
	if isRejected {
		c.busy--
	}

	return isRejected
}

// RejectQuorumInserts makes the next n quorum inserts fail, as if another one were in progress.
func (c *Cluster) RejectQuorumInserts(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.busy = n
}

// Statements returns the recorded statements that match a regular expression, in order.
func (c *Cluster) Statements(pattern string) []Statement {
	c.mu.Lock()
	defer c.mu.Unlock()

	expression := regexp.MustCompile(pattern)

	return slices.DeleteFunc(slices.Clone(c.statements), func(s Statement) bool { return !expression.MatchString(s.Text) })
}

// Open returns a pool for the cluster that is closed when the test ends.
func (c *Cluster) Open(t testing.TB) *clickhouse.DB {
	t.Helper()

	db, err := clickhouse.Open(clickhouse.Config{URL: settings.Secret(c.url), Cluster: ClusterName})
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })

	return db
}

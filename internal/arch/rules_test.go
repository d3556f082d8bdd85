package arch

import (
	"go/ast"
	"path"
	"slices"
	"strings"
)

const module = "github.com/triflow/triflow/"

// allowedImports lists, per top-level directory, the other directories it may import. Each service
// counts as its own directory. Only tests may import internal/testing.
var allowedImports = map[string][]string{
	"cmd":      {"services", "gateway", "demo", "pkg", "internal", "proto/gen"},
	"services": {"pkg", "internal", "proto/gen"},
	"gateway":  {"pkg", "internal", "proto/gen"},
	"demo":     {"pkg", "internal", "proto/gen"},
	"internal": {"pkg", "proto/gen"},
	"pkg":      {"internal", "proto/gen"},
	"proto":    nil,
	"sdk":      nil,
}

// serviceImports lists, per service, the internal packages that may perform I/O and which of the
// others each may import. Any internal package not listed here is an algorithm package, which the
// entire service may import. Storage engines appear in no list: only the service root imports them.
var serviceImports = map[string]map[string][]string{
	"anomaly": {
		"api":          {"monitor", "anomalystore", "breakdown", "otlpseries"},
		"evidenceapi":  {"monitor", "anomalystore"},
		"breakdown":    {"monitor", "otlpseries"},
		"ingest":       {"monitor", "anomalystore"},
		"monitor":      {"anomalystore", "otlpseries"},
		"replication":  {"sharedlog", "ingest", "monitor"},
		"migrate":      nil,
		"loop":         nil,
		"sharedlog":    nil,
		"anomalystore": nil,
		"otlpseries":   nil,
	},
	"assembly": {
		"api":                   {"query", "history", "fanout", "tail", "tracestore", "savedledger"},
		"tail":                  {"tracestore"},
		"history":               nil,
		"query":                 {"fanout", "livetraces", "tracestore", "savedledger"},
		"flush":                 {"livetraces", "decision", "spanmetrics", "forwarder", "checkpoint", "tracestore", "periodic"},
		"decision":              {"livetraces", "tracestore", "periodic"},
		"livetraces":            {"checkpoint", "tracestore"},
		"checkpoint":            {"tracestore"},
		"forwarder":             {"tracestore"},
		"migrate":               {"tracestore"},
		"fanout":                {"periodic"},
		"spanmetrics":           {"journal"},
		"savedledger":           nil,
		"journal":               nil,
		"tracestore/embedded":   {"tracestore"},
		"tracestore/clickhouse": {"tracestore"},
		"spantest":              {"tracestore"},
		"tracestore":            nil,
		"periodic":              nil,
	},
	"ingestion": {
		"api":         {"receiver", "router", "attestation", "runtimecfg", "queue"},
		"receiver":    {"queue"},
		"router":      {"queue", "atomicfile"},
		"attestation": {"queue"},
		"limits":      {"queue"},
		"runtimecfg":  {"atomicfile"},
		"queue":       {"atomicfile"},
		"atomicfile":  nil,
		"ingesttest":  nil,
		"migrate":     nil,
	},
	"sampling": {
		"api":       {"cluster", "raftgroup", "adaptive", "remote", "opamp", "fsm", "transport"},
		"cluster":   {"raftgroup", "transport"},
		"raftgroup": {"fsm", "transport", "raftlog"},
		"adaptive":  {"remote"},
		"opamp":     {"fsm"},
		"migrate":   {"raftlog"},
		"remote":    nil,
		"fsm":       nil,
		"transport": nil,
		"raftlog":   nil,
	},
	"diagnosis": {
		"api":       {"alerts", "anomalies", "facts", "opinions", "store"},
		"ondemand":  {"explain", "facts", "store"},
		"follow":    {"anomalies", "explain", "facts", "migrate", "store"},
		"explain":   {"facts", "store"},
		"alerts":    {"facts", "store"},
		"opinions":  {"store"},
		"anomalies": nil,
		"facts":     nil,
		"store":     {"migrate"},
		"migrate":   nil,
	},
	"remediation": {
		"api":              {"planner", "store"},
		"planner":          {"store"},
		"run":              {"store"},
		"notify":           {"notify/receiver"},
		"notify/receiver":  nil,
		"watch":            nil,
		"losscheck":        nil,
		"migrate":          nil,
		"store":            nil,
		"action/boost":     nil,
		"action/kube":      {"action/kube/seal"},
		"action/kube/seal": nil,
		"action/webhook":   nil,
	},
	"watcher": {
		"monitor":  {"sender"},
		"informer": nil,
		"sender":   nil,
	},
	"logs": {
		"api":                 {"logstore", "sequence", "tracelogs"},
		"evidenceapi":         {"logstore"},
		"tracelogs":           {"logstore"},
		"sequence":            {"logstore"},
		"migrate":             {"logstore"},
		"ingest":              {"logstore"},
		"logstore/embedded":   {"logstore"},
		"logstore/clickhouse": {"logstore"},
		"logstore/storetest":  {"logstore"},
		"logstore":            nil,
	},
}

// forbiddenImports lists, per directory, the packages that nothing in it may import, not even a test. The ranking and the
// comparison read only counted facts, so they cannot know the alerts.
var forbiddenImports = map[string][]string{
	"pkg/cause": {"pkg/alert", "pkg/detect", "pkg/incident"},
	"pkg/diff":  {"pkg/alert", "pkg/detect", "pkg/incident"},
}

// algorithmDirs lists the directories of pkg that contain only algorithm packages.
var algorithmDirs = []string{"pkg/trace", "pkg/summary", "pkg/identity", "pkg/diff", "pkg/detect", "pkg/alert", "pkg/cause", "pkg/incident", "pkg/notification", "pkg/stats", "pkg/sampling", "pkg/delivery/balance", "pkg/entity", "pkg/rules", "pkg/instrumentation", "pkg/eventtime", "internal/fairshare", "internal/seqmap", "pkg/spanseries"}

// ioPackages lists the import path prefixes that algorithm packages must not use.
var ioPackages = []string{
	"net", "os", "log", "syscall", "database/sql",
	"google.golang.org/grpc", "connectrpc.com/connect", "go.opentelemetry.io/otel",
	"github.com/cockroachdb/pebble", "github.com/hashicorp", "github.com/redis", "github.com/ClickHouse",
	module + "pkg/rpc", module + "pkg/storage/wal", module + "pkg/storage/table", module + "pkg/storage/metricstore",
	module + "pkg/storage/blockstore/blockdb", module + "internal/ctxtime", module + "internal/instrument",
	module + "pkg/storage/diskspace", module + "pkg/storage/pebbledb", module + "pkg/storage/migration",
}

var (
	clockFuncs = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTicker", "NewTimer"}
	// seededRand lists the names in math/rand that do not use the global source.
	seededRand = []string{"New", "NewPCG", "NewChaCha8", "NewZipf", "NewSource", "Rand", "Source", "PCG", "ChaCha8", "Zipf"}
)

// violations returns the rule violations in f.
func (f file) violations() []violation {
	top, _, _ := strings.Cut(f.pkg, "/")
	if _, ok := allowedImports[top]; !ok {
		return []violation{f.at(f.syntax.Name, "no import rule covers "+f.pkg)}
	}
	var found []violation
	pure := isAlgorithm(f.pkg) && !f.test
	for _, spec := range f.syntax.Imports {
		to := strings.Trim(spec.Path.Value, `"`)
		local, inModule := strings.CutPrefix(to, module)
		isParser := to == "net/netip" || to == "net/url" // these do no I/O
		switch {
		case to == "C":
			found = append(found, f.at(spec, f.pkg+" uses cgo, but the product must be pure Go"))
		case inModule && !f.mayImport(local):
			found = append(found, f.at(spec, f.pkg+" must not import "+local))
		case pure && within(to, ioPackages...) && !isParser:
			found = append(found, f.at(spec, "algorithm package must not import "+to))
		}
	}
	if pure {
		found = append(found, f.sideEffects()...)
	}
	return found
}

// mayImport reports whether f may import a package of this module.
func (f file) mayImport(to string) bool {
	top, _, _ := strings.Cut(f.pkg, "/")
	service, from := splitService(f.pkg)

	for dir, forbidden := range forbiddenImports {
		if within(f.pkg, dir) && within(to, forbidden...) {
			return false
		}
	}

	if !within(to, path.Join(top, service)) {
		isTest := f.test || strings.HasSuffix(f.pkg, "test") // includes test helper packages
		if !isTest && within(to, "internal/testing") {
			return false
		}
		return within(to, allowedImports[top]...)
	}

	if from == "" || f.test {
		return true
	}

	_, name := splitService(to)
	return isAlgorithm(to) || slices.Contains(serviceImports[service][from], name)
}

// splitService returns the service that pkg belongs to and its path under the service's internal
// directory. Either may be empty.
func splitService(pkg string) (service, name string) {
	rest, ok := strings.CutPrefix(pkg, "services/")
	if !ok {
		return "", ""
	}

	service, name, _ = strings.Cut(rest, "/")
	return service, strings.TrimPrefix(name, "internal/")
}

func isAlgorithm(pkg string) bool {
	service, name := splitService(pkg)
	_, doesIO := serviceImports[service][name]
	isServiceAlgorithm := name != "" && !doesIO
	return isServiceAlgorithm || within(pkg, algorithmDirs...)
}

// sideEffects finds goroutines and uses of the clock or of global randomness.
func (f file) sideEffects() []violation {
	names := f.imports()
	var found []violation
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			found = append(found, f.at(n, "algorithm package starts a goroutine"))
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if !ok || x.Obj != nil { // a variable that shadows a package name
				return true
			}

			pkg, name := names[x.Name], n.Sel.Name
			readsClock := pkg == "time" && slices.Contains(clockFuncs, name)
			usesGlobalRand := within(pkg, "math/rand") && !slices.Contains(seededRand, name)
			if pkg == "crypto/rand" || readsClock || usesGlobalRand {
				found = append(found, f.at(n, "algorithm package uses "+pkg+"."+name))
			}
		}
		return true
	})
	return found
}

// within reports whether p is one of dirs or is nested in one.
func within(p string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") })
}

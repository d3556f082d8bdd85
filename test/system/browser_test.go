package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/program"
)

// This test does not call t.Parallel, so that the package's other tests wait for it. Browsers run at low
// priority, and those tests would leave them almost no CPU time.
func TestIntegrationBrowser(t *testing.T) {
	t.Run("rolls back a bad deploy", testRollsBackBadDeploy)
	t.Run("undoes ineffective scaling", testUndoesIneffectiveScaling)
	t.Run("onboarding", testOnboarding)
}

// This is the demo of "make run": the user approves the rollback of a faulty version.
func testRollsBackBadDeploy(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	s, shop := startDemo(t)
	s.awaitPlan("shop-rollback", "PLANNED")
	require.Equal(t, shopService{Version: "3.3.0", Replicas: 1, Generation: 1}, shop.service("checkout"))

	b.run(s.rest, "e2e", "-t", "bad-deploy")
	s.awaitPlan("shop-rollback", "RECOVERED")
	require.Equal(t, shopService{Version: "3.2.1", Replicas: 1, Generation: 2}, shop.service("checkout"))
	b.run(s.rest, "e2e:pages")
}

func testUndoesIneffectiveScaling(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	s, shop := startDemo(t, "--demo-fault", "slow-leaf")
	s.awaitPlan("shop-scale", "PLANNED")

	b.run(s.rest, "e2e", "-t", "slow-leaf")
	s.awaitPlan("shop-scale", "NOT_RECOVERED")
	require.Equal(t, shopService{Version: "17.6", Replicas: 1, Generation: 2}, shop.service("stock-db"))
}

// The browser test runs the sample command shown in the empty web UI, then inspects senders and a
// rejected span. The UI displays the configured ports, so they cannot be 0.
func testOnboarding(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	testenv.Program(t, "curl")
	ports := freePorts(t, 2)
	s := startAll(t, tempPath(t, "data"), "--ingestion-grpc", "127.0.0.1:"+ports[0], "--ingestion-http", "127.0.0.1:"+ports[1])
	b.run(s.rest, "e2e:ingestion", "-t", "getting started")
	startShop(t, s)
	b.run(s.rest, "e2e:ingestion", "-t", "^(?!.*getting started)")
}

// This test uses a mock API. It rebuilds the web UI, so it must not run in parallel with the others.
func TestIntegrationBrowserWithMockAPI(t *testing.T) {
	openBrowser(t).run("", "e2e:mock")
}

// browser runs the web UI's end-to-end tests in Chromium.
type browser struct {
	t   *testing.T
	web string // web UI source directory
}

// openBrowser requires a built web UI and Chromium.
func openBrowser(t *testing.T) browser {
	t.Helper()

	web := filepath.Join(root, "gateway/web")
	if _, err := os.Stat(filepath.Join(web, "node_modules")); err != nil || !program.HasWebUI(root) {
		testenv.Missing(t, "the web UI is not built (run make web)")
	}
	testenv.Program(t, "npm")
	if os.Getenv("CHROMIUM") == "" {
		testenv.Program(t, "chromium")
	}
	return browser{t: t, web: web}
}

// run runs an npm script against the web UI at url. Vitest enforces the timeouts.
func (b browser) run(url, script string, args ...string) {
	b.t.Helper()
	b.start(url, script, args...).wait()
}

// script is a running npm script.
type script struct {
	t      *testing.T
	exited chan struct{}
	// out and err are valid once exited is closed.
	out []byte
	err error
}

// start is like run, but does not wait.
func (b browser) start(url, name string, args ...string) *script {
	// At normal priority, browsers delay the demo shops of parallel tests enough to raise incidents.
	cmd := exec.CommandContext(b.t.Context(), "nice", append([]string{"-n", "10", "npm", "run", name, "--"}, args...)...)
	cmd.Dir, cmd.Env = b.web, append(os.Environ(), "TRIFLOW_URL="+url)

	s := &script{t: b.t, exited: make(chan struct{})}

	go func() {
		defer close(s.exited)

		s.out, s.err = cmd.CombinedOutput()
	}()

	return s
}

func (s *script) hasExited() bool {
	select {
	case <-s.exited:
		return true
	default:
		return false
	}
}

// wait requires the tests of the script to pass.
func (s *script) wait() {
	s.t.Helper()
	<-s.exited

	require.NoError(s.t, s.err, "%s", s.out)
	// Vitest also succeeds if a name filter matches nothing.
	require.Regexp(s.t, `Tests.*\d+ passed`, string(s.out))
	s.t.Logf("%s", s.out)
}

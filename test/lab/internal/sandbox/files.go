//go:build linux

package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/test/lab/internal/app"
)

const (
	// Host number n has the address hostNetwork+n. A proxied process listens on proxiedNetwork+n instead.
	hostNetwork    = "10.0.0."
	proxiedNetwork = "10.0.1."
	firstHost      = 10

	programSection = `[program:%[1]s]
command = unshare --uts /srv/lab/process %[1]s
stdout_logfile = /srv/log/%[1]s.log
stdout_logfile_maxbytes = 0
redirect_stderr = true
autostart = false
autorestart = false
startsecs = 0
stopwaitsecs = 60
priority = %[2]d

`
)

var supervisorReady = regexp.MustCompile("supervisord started")

// writeFiles replaces the directory that becomes /srv.
func (s *Sandbox) writeFiles(context.Context) error {
	if err := removeAll(s.Path("")); err != nil {
		return err
	}

	var errs []error

	for _, dir := range []string{"bin", "data", "log", "opt", "run", "tmp", "tools"} {
		errs = append(errs, os.MkdirAll(s.Path(dir), 0o755))
	}

	errs = append(errs,
		os.MkdirAll(s.cachePath("opt"), 0o755),
		os.CopyFS(s.Path("lab"), os.DirFS(s.RuntimeDir)),
		os.CopyFS(s.Path("app"), os.DirFS(s.app.Dir)))

	for name, content := range runFiles(s.app) {
		errs = append(errs, os.WriteFile(s.Path("run/"+name), []byte(content), 0o644))
	}
	return errors.Join(errs...)
}

// runFiles returns the files in /srv/run by name.
func runFiles(a *app.App) map[string]string {
	files := map[string]string{"environment": exports(a.Env), "hosts": "127.0.0.1 localhost\n"}
	hostNumbers := map[string]string{}

	for i, p := range a.AllProcesses() {
		if hostNumbers[p.Host] == "" {
			hostNumbers[p.Host] = strconv.Itoa(firstHost + len(hostNumbers))
			files["hosts"] += hostNetwork + hostNumbers[p.Host] + " " + p.Host + "\n"
		}

		env := map[string]string{
			"HOST":              p.Host,
			"ADDRESS":           hostNetwork + hostNumbers[p.Host],
			"PORT":              strconv.Itoa(p.Port),
			"OTEL_SERVICE_NAME": p.Service,
		}
		if p.Proxied {
			env["PROXY_ADDRESS"] = env["ADDRESS"]
			env["ADDRESS"] = proxiedNetwork + hostNumbers[p.Host]
		}

		files[p.Name+".env"] = exports(env) + exports(p.Env)
		files[p.Name+".deployed"] = ""
		files[p.Name+".command"] = p.Command
		files[p.Name+".ready"] = cmp.Or(p.Ready, "true")
		files["programs.conf"] += fmt.Sprintf(programSection, p.Name, i)
		files["processes"] += p.Name + "\n"
	}
	return files
}

// exports returns a script that sets the variables to their literal values.
func exports(env map[string]string) string {
	var script strings.Builder

	for _, name := range slices.Sorted(maps.Keys(env)) {
		fmt.Fprintf(&script, "export %s='%s'\n", name, strings.ReplaceAll(env[name], "'", `'\''`))
	}
	return script.String()
}

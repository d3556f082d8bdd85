package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.starlark.net/starlark"
	"go.starlark.net/starlarkstruct"
	"go.starlark.net/syntax"

	"github.com/triflow/triflow/internal/testing/testenv"
)

// fakeTilt evaluates the Tiltfile as Starlark with stub builtins. It checks argument names and
// referenced files, and records resources and their dependencies.
type fakeTilt struct {
	t         *testing.T
	dir       string
	flags     map[string]bool
	resources map[string]bool
	deps      [][2]string // resource and its dependency
	calls     map[string]int
	commands  []string // serve_cmd values
}

// The outputs of the builds for local processes and for pods, relative to the Tiltfile.
const (
	builtBinary = "../.bin/triflow"
	imageBinary = "../dist/triflow-dev"
)

// params lists the allowed parameters of each Tilt builtin.
var params = map[string][]string{
	"local_resource": {
		"name", "cmd", "dir", "env", "deps", "ignore", "serve_cmd", "serve_dir", "serve_env", "resource_deps",
		"readiness_probe", "links", "labels",
	},
	"custom_build":      {"ref", "command", "deps", "dir"},
	"k8s_yaml":          {"yaml"},
	"kustomize":         {"pathToDir"},
	"k8s_resource":      {"workload", "resource_deps", "port_forwards", "labels"},
	"probe":             {"http_get", "tcp_socket", "period_secs"},
	"tcp_socket_action": {"port"},
	"http_get_action":   {"port", "path"},
	"link":              {"url", "name"},
}

func TestTiltfileModes(t *testing.T) {
	b := compile(t)
	pods := []string{
		"binary", "ingestion", "sampling", "assembly", "logs", "anomaly", "diagnosis", "remediation", "gateway", "shop", "web",
		"clickhouse", "redis",
	}
	for name, tc := range map[string]struct {
		flag string
		want []string
	}{
		"microservices": {"", append([]string{"consul"}, pods...)},
		"all":           {"all", []string{"binary", "triflow", "shop", "web"}},
		"kubernetes":    {"kubernetes", append([]string{"secret"}, pods...)},
	} {
		t.Run(name, func(t *testing.T) {
			w := run(t, tc.flag)
			require.ElementsMatch(t, tc.want, keys(w.resources))

			for _, n := range w.deps {
				require.True(t, w.resources[n[1]], "%s needs %s, which the Tiltfile does not define", n[0], n[1])
			}
			require.Equal(t, tc.flag == "kubernetes", w.calls["k8s_yaml"] == 1)

			for _, command := range w.commands {
				if _, args, found := strings.Cut(command, "triflow "); found {
					require.Empty(t, b.checkArgs(strings.Fields(args)), command)
				}
			}
		})
	}
}

func TestIntegrationTiltMatchesFake(t *testing.T) {
	tilt := testenv.Program(t, "tilt")
	for _, flag := range []string{"", "all"} {
		args := []string{"alpha", "tiltfile-result", "-f", filepath.Join(root, "tilt", "Tiltfile")}
		if flag != "" {
			args = append(args, "--", "--"+flag)
		}

		command := exec.CommandContext(t.Context(), tilt, args...)
		command.Env = append(os.Environ(), "HOME="+t.TempDir(), "KUBECONFIG=/dev/null", "DO_NOT_TRACK=1")
		out, err := command.Output()
		require.NoError(t, err, "%s", out)
		var result struct{ Manifests []struct{ Name string } }
		require.NoError(t, json.Unmarshal(out, &result))
		var names []string
		for _, m := range result.Manifests {
			names = append(names, m.Name)
		}
		require.ElementsMatch(t, keys(run(t, flag).resources), names)
	}
}

func run(t *testing.T, flag string) *fakeTilt {
	t.Helper()
	w := &fakeTilt{t, filepath.Join(root, "tilt"), map[string]bool{flag: true}, map[string]bool{}, nil, map[string]int{}, nil}
	env := starlark.StringDict{"config": &starlarkstruct.Module{Name: "config", Members: starlark.StringDict{
		"define_bool": starlark.NewBuiltin("define_bool", func(*starlark.Thread, *starlark.Builtin, starlark.Tuple, []starlark.Tuple) (starlark.Value, error) {
			return starlark.None, nil
		}),
		"parse": starlark.NewBuiltin("parse", w.parse),
	}}}
	for name := range params {
		env[name] = starlark.NewBuiltin(name, w.record)
	}

	_, err := starlark.ExecFileOptions(&syntax.FileOptions{TopLevelControl: true, GlobalReassign: true},
		&starlark.Thread{Name: "Tiltfile"}, filepath.Join(w.dir, "Tiltfile"), nil, env)
	require.NoError(t, err)
	return w
}

func (ft *fakeTilt) parse(*starlark.Thread, *starlark.Builtin, starlark.Tuple, []starlark.Tuple) (starlark.Value, error) {
	d := starlark.NewDict(len(ft.flags))
	for f := range ft.flags {
		if err := d.SetKey(starlark.String(f), starlark.True); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// record implements every stub builtin. It returns the builtin's name as a placeholder value.
func (ft *fakeTilt) record(_ *starlark.Thread, b *starlark.Builtin, args starlark.Tuple, named []starlark.Tuple) (starlark.Value, error) {
	known := params[b.Name()]
	given := map[string]starlark.Value{}
	for i, v := range args {
		given[known[i]] = v
	}

	for _, kv := range named {
		given[string(kv[0].(starlark.String))] = kv[1]
	}

	for name := range given {
		require.Contains(ft.t, known, name, "argument of %s", b.Name())
	}
	ft.calls[b.Name()]++
	switch b.Name() {
	case "local_resource", "k8s_resource":
		ft.resource(text(given["name"])+text(given["workload"]), given)
	}

	for _, param := range []string{"dir", "serve_dir", "pathToDir"} {
		ft.exists(text(given[param]))
	}
	if deps, ok := given["deps"].(*starlark.List); ok {
		for v := range deps.Elements() {
			if text(v) != builtBinary && text(v) != imageBinary {
				ft.exists(text(v))
			}
		}
	}
	if strings.HasPrefix(text(given["serve_cmd"]), ".bin/triflow ") {
		require.Contains(ft.t, fmt.Sprint(given["deps"]), builtBinary, "%s must restart after a rebuild", given["name"])
	}
	return starlark.String(b.Name()), nil
}

func (ft *fakeTilt) resource(name string, given map[string]starlark.Value) {
	require.NotEmpty(ft.t, name)
	require.False(ft.t, ft.resources[name], "%s is defined twice", name)
	ft.resources[name] = true
	ft.commands = append(ft.commands, text(given["serve_cmd"]))
	if needs, ok := given["resource_deps"].(*starlark.List); ok {
		for v := range needs.Elements() {
			ft.deps = append(ft.deps, [2]string{name, text(v)})
		}
	}
}

func (ft *fakeTilt) exists(path string) {
	if path == "" {
		return
	}

	_, err := os.Stat(filepath.Join(ft.dir, path))
	require.NoError(ft.t, err, fmt.Sprintf("the Tiltfile refers to %s", path))
}

func text(v starlark.Value) string {
	s, _ := starlark.AsString(v)
	return s
}

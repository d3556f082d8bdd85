package planner

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLastValidVersionRemainsActive(t *testing.T) {
	path, log := filepath.Join(t.TempDir(), "team.yaml"), slog.New(slog.DiscardHandler)
	write := func(name, action string) {
		require.NoError(t, os.WriteFile(path, []byte("playbooks:\n- name: "+name+"\n  steps: [{"+action+": {}}]\n"), 0o600))
	}
	write("first", "restart")

	s, err := OpenPlaybooks(path, nil, log)
	require.NoError(t, err)

	active := func() string {
		s.reload()
		return s.Set().Playbooks()[0].Name
	}

	write("second", "reboot")
	require.Equal(t, "first", active())
	require.ErrorContains(t, s.Err(), "team.yaml:3")

	_, err = OpenPlaybooks(path, nil, log)
	require.ErrorContains(t, err, "team.yaml:3")

	require.NoError(t, os.Remove(path))
	require.Equal(t, "first", active())
	require.ErrorIs(t, s.Err(), os.ErrNotExist)

	for _, name := range []string{"first", "second"} {
		write(name, "restart")
		require.Equal(t, name, active())
		require.NoError(t, s.Err())
	}
}

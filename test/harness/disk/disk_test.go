//go:build linux

package disk

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

func newDisk(t *testing.T) *Disk {
	t.Helper()
	if os.Getuid() != 0 {
		testenv.Missing(t, "mounting a file system requires root")
	}

	d, err := New(t.TempDir(), 32<<20)
	if err != nil {
		testenv.Missing(t, "loop devices and mkfs.ext4: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

func TestIntegrationPowerCutLosesUnsyncedData(t *testing.T) {
	d := newDisk(t)
	synced, err := os.Create(filepath.Join(d.Dir, "synced"))
	require.NoError(t, err)
	_, err = synced.WriteString("here")
	require.NoError(t, err)
	require.NoError(t, synced.Sync())
	require.NoError(t, synced.Close())
	require.NoError(t, os.WriteFile(filepath.Join(d.Dir, "written"), []byte("gone"), 0o600))
	require.NoError(t, d.CutPower())
	require.Error(t, os.WriteFile(filepath.Join(d.Dir, "late"), []byte("never"), 0o600))
	require.NoError(t, d.Remount())
	got, err := os.ReadFile(filepath.Join(d.Dir, "synced"))
	require.NoError(t, err)
	require.Equal(t, "here", string(got))
	require.NoFileExists(t, filepath.Join(d.Dir, "written"))
	require.NoFileExists(t, filepath.Join(d.Dir, "late"))
}

func TestIntegrationFailIOKeepsWrittenData(t *testing.T) {
	d := newDisk(t)
	require.NoError(t, os.WriteFile(filepath.Join(d.Dir, "written"), []byte("here"), 0o600))
	require.NoError(t, d.FailIO())
	require.Error(t, os.WriteFile(filepath.Join(d.Dir, "late"), []byte("never"), 0o600))
	require.NoError(t, d.Remount())
	require.FileExists(t, filepath.Join(d.Dir, "written"))
	require.NoFileExists(t, filepath.Join(d.Dir, "late"))
}

func TestIntegrationRemountRecoversBesideAnotherMountNamespace(t *testing.T) {
	d := newDisk(t)

	holder := exec.CommandContext(t.Context(), "sleep", "600")
	holder.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	require.NoError(t, holder.Start())
	t.Cleanup(func() { _ = holder.Wait() })

	require.NoError(t, d.FailIO())
	require.NoError(t, d.Remount())
	require.NoError(t, os.WriteFile(filepath.Join(d.Dir, "later"), []byte("here"), 0o600))
}

func TestIntegrationFullDiskRejectsWrites(t *testing.T) {
	d := newDisk(t)
	write := func() error { return os.WriteFile(filepath.Join(d.Dir, "more"), make([]byte, 4096), 0o600) }
	require.NoError(t, d.Fill())
	require.ErrorIs(t, write(), syscall.ENOSPC)
	require.NoError(t, d.Free())
	require.NoError(t, write())
}

func TestIntegrationFreezeBlocksWrites(t *testing.T) {
	d := newDisk(t)
	require.NoError(t, d.Freeze())

	done := make(chan error, 1)
	go func() { done <- os.WriteFile(filepath.Join(d.Dir, "late"), []byte("here"), 0o600) }()

	select {
	case err := <-done:
		t.Error("write completed on a frozen disk:", err)
		done <- err
	case <-time.After(50 * time.Millisecond):
	}
	require.NoError(t, d.Thaw())
	require.NoError(t, <-done)
}

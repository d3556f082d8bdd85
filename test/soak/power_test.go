//go:build linux

package soak

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/disk"
)

func TestIntegrationPowerCutLosesNoAcknowledgedItem(t *testing.T) {
	if os.Getuid() != 0 {
		testenv.Missing(t, "mounting a file system requires root")
	}

	d, err := disk.New(t.TempDir(), 512*mib)
	if err != nil {
		testenv.Missing(t, "loop devices and mkfs.ext4: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	newCrashTest(t, d.Dir, failingPower{t, d}).run(killCountFromEnv(t))
}

// failingPower discards unsynced data before each kill.
type failingPower struct {
	t    *testing.T
	disk *disk.Disk
}

// cut ignores later acknowledgements, which a machine without power could not send.
func (p failingPower) cut(l *load) {
	l.powerOff.Store(true)
	require.NoError(p.t, p.disk.CutPower())
}

func (p failingPower) restore() { require.NoError(p.t, p.disk.Remount()) }

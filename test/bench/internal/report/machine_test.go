package report

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDiskOfUsesLongestMount(t *testing.T) {
	mounts := "proc /proc proc rw 0 0\n/dev/x1 / ext4 rw 0 0\ntmpfs /tmp tmpfs rw 0 0\n"
	require.Equal(t, "tmpfs", diskOf(mounts, "/tmp/a"))
	require.Equal(t, "ext4 of x1", diskOf(mounts, "/tmpx"))
	require.Empty(t, diskOf("", "/tmp"))
}

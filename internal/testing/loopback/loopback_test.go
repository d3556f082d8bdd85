package loopback

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPortsAreFreeAndDistinct(t *testing.T) {
	ports, err := Ports(50)
	require.NoError(t, err)

	for _, port := range ports {
		l, err := net.Listen("tcp", "127.0.0.1:"+port) // fails for a duplicate
		require.NoError(t, err)
		defer l.Close()
	}
}

func TestPortsAreNotReturnedTwice(t *testing.T) {
	seen := map[string]bool{}
	for range 500 {
		ports, err := Ports(1)
		require.NoError(t, err)
		require.False(t, seen[ports[0]], "port %s was returned twice", ports[0])
		seen[ports[0]] = true
	}
}

func TestPortsAreReservedAcrossProcesses(t *testing.T) {
	const n, childVariable = 400, "TRIFLOW_TEST_PRINT_PORTS"
	ports, err := Ports(n)
	require.NoError(t, err)
	if os.Getenv(childVariable) != "" {
		fmt.Println(strings.Join(ports, " "))
		return
	}

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childVariable+"=1")
	output, err := child.Output()
	require.NoError(t, err)

	line, _, _ := strings.Cut(string(output), "\n")
	others := strings.Fields(line)
	require.Len(t, others, n)

	for _, port := range others {
		require.NotContains(t, ports, port)
	}
}

func TestOldReservationsAreReleased(t *testing.T) {
	_, err := Ports(1)
	require.NoError(t, err)

	oldest := locks.sockets[0]
	_, err = Ports(maxReserved)
	require.NoError(t, err)
	require.Len(t, locks.sockets, maxReserved)
	require.ErrorIs(t, oldest.Close(), net.ErrClosed)
}

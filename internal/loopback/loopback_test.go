package loopback

import (
	"net"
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

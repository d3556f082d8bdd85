// Package loopback finds free ports on 127.0.0.1 for test servers that restart or cannot report
// their address.
//
// Listening on port 0 is not enough: while the server is down, the kernel may assign its ephemeral
// port to an outgoing connection.
package loopback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// The ephemeral range starts at 32768 on Linux and 49152 elsewhere.
const firstPort, lastPort = 10_000, 32_000

// Ports returns n distinct, currently unused ports below the ephemeral range.
func Ports(n int) ([]string, error) {
	var free []string
	for tries := 0; len(free) < n; tries++ {
		port := strconv.Itoa(firstPort + rand.IntN(lastPort-firstPort))
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		if errors.Is(err, syscall.EADDRINUSE) && tries < 100*n {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("find %d free ports: %w", n, err)
		}
		defer l.Close() // hold every port until return to prevent duplicates
		free = append(free, port)
	}
	return free, nil
}

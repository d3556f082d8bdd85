// Package loopback finds ports of 127.0.0.1 for tests whose server goes down and comes back, or does not tell where it listens.
//
// One that the kernel gave for port 0 does not do: as soon as nobody listens there, any connection that somebody makes may
// get it for its own end, and keep it for as long as it lasts.
package loopback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// The kernel gives ports from 32768 on to whoever asks for any (49152 on other systems).
const firstPort, lastPort = 10_000, 32_000

// Ports gives n different ones at which nobody listens now and no connection begins.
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
		defer l.Close() // all at the end, so that none comes twice
		free = append(free, port)
	}
	return free, nil
}

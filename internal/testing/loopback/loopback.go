// Package loopback reserves ports on 127.0.0.1 for test servers that restart or cannot report
// their address.
//
// Listening on port 0 is not enough: while the server is down, the kernel may assign its ephemeral
// port to an outgoing connection. Choosing a port that is free is not enough either: another test
// may choose it before the server listens.
package loopback

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"
)

const (
	// Ports end below the ephemeral range, which starts at 32768 on Linux and 49152 elsewhere.
	firstPort, portCount = 21_000, 11_000
	// maxReserved leaves most ports to other processes, also when a test is repeated many times.
	maxReserved = 2_000
)

// locks holds one UDP socket per reserved port, oldest first. The kernel allows one such socket
// across all processes, and releases it when its process exits.
var locks struct {
	sync.Mutex
	sockets []net.PacketConn
}

// Ports returns n unused ports below the ephemeral range. No other call, in any process, returns
// them until this process exits or has reserved 2,000 further ports. It is safe for concurrent use.
func Ports(n int) ([]string, error) {
	var ports []string
	for tries := 0; len(ports) < n; tries++ {
		port := firstPort + rand.IntN(portCount)
		err := reserve(port)
		if errors.Is(err, syscall.EADDRINUSE) && tries < 100*n {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("reserve %d ports: %w", n, err)
		}

		ports = append(ports, strconv.Itoa(port))
	}
	return ports, nil
}

// reserve locks port, or returns EADDRINUSE if it is reserved or a server listens on it.
func reserve(port int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// The lock has a different number, because servers such as Consul also use their port for UDP.
	lock, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address(port-portCount))
	if err != nil {
		return err
	}
	// Probe by connecting. A concurrent fork would keep a probing listener open until its exec.
	if conn, err := new(net.Dialer).DialContext(ctx, "tcp", address(port)); err == nil {
		return errors.Join(syscall.EADDRINUSE, conn.Close(), lock.Close())
	}
	locks.Lock()
	defer locks.Unlock()

	locks.sockets = append(locks.sockets, lock)
	if len(locks.sockets) <= maxReserved {
		return nil
	}

	oldest := locks.sockets[0]
	locks.sockets = locks.sockets[1:]
	return oldest.Close()
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

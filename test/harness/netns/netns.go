//go:build linux

package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// Namespace is the ip(8) name of a network namespace. The empty name is the current namespace.
type Namespace string

// Do runs f in the namespace. Sockets and processes created by f remain in it.
func (n Namespace) Do(f func() error) error {
	if n == "" {
		return f()
	}

	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		done <- func() error {
			at, err := os.Open("/run/netns/" + string(n))
			if err != nil {
				return fmt.Errorf("enter namespace: %w", err)
			}
			defer at.Close()
			if err := unix.Setns(int(at.Fd()), unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("enter namespace %s: %w", n, err)
			}
			return f()
		}()
	}()
	return <-done
}

// Dial connects to an IP address and TCP port from the namespace.
func (n Namespace) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = n.Do(func() error {
		conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

// Listen opens a TCP port in the namespace.
func (n Namespace) Listen(address string) (at net.Listener, err error) {
	err = n.Do(func() error {
		at, err = net.Listen("tcp", address)
		return err
	})
	return at, err
}

// Command runs a program in the namespace with script as its input and returns its output.
func (n Namespace) Command(script, name string, args ...string) (output string, err error) {
	err = n.Do(func() error {
		c := exec.Command(name, args...) //nolint:noctx // cancellation would leave the network half configured
		c.Stdin = strings.NewReader(script)
		out, err := c.CombinedOutput()
		if output = string(out); err != nil {
			return fmt.Errorf("%s %s: %w: %s%s", name, strings.Join(args, " "), err, script, output)
		}
		return nil
	})
	return output, err
}

// Network is a bridge that connects one namespace per host. Each host has the empty nftables chains
// "in" and "out" in the table "inet t".
type Network struct {
	Subnet string    // first three octets; hosts are numbered from 1
	Hub    Namespace // contains the bridge, which is host 254
	Hosts  []Namespace
}

const chains = "add table inet t; add chain inet t in { type filter hook input priority 0; }; add chain inet t out { type filter hook postrouting priority 0; }"

// New creates the network 10.99.<number>.0/24. The caller must close it.
func New(number, hosts int) (*Network, error) {
	n := &Network{Subnet: fmt.Sprintf("10.99.%d", number), Hub: Namespace(fmt.Sprintf("triflow%d-%d", os.Getpid(), number))}
	script := fmt.Sprintf("netns add %[1]s\n-n %[1]s link add hub type bridge\n-n %[1]s addr add %[2]s.254/24 dev hub\n-n %[1]s link set hub up\n", n.Hub, n.Subnet)
	for i := range hosts {
		host := Namespace(fmt.Sprintf("%s-%d", n.Hub, i))
		n.Hosts = append(n.Hosts, host)
		script += fmt.Sprintf("netns add %[1]s\n-n %[1]s link set lo up\nlink add wire netns %[1]s type veth peer name port%[3]d netns %[2]s\n"+
			"-n %[2]s link set port%[3]d master hub up\n-n %[1]s addr add %[4]s.%[5]d/24 dev wire\n-n %[1]s link set wire up\n", host, n.Hub, i, n.Subnet, i+1)
	}

	for line := range strings.Lines(script) {
		if _, err := Namespace("").Command("", "ip", strings.Fields(line)...); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}

	for _, host := range n.Hosts {
		if _, err := host.Command(chains, "nft", "-f", "-"); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

// Close deletes the namespaces.
func (n *Network) Close() error {
	var errs []error
	for _, name := range append(n.Hosts, n.Hub) {
		if _, err := os.Stat("/run/netns/" + string(name)); err == nil {
			_, err = Namespace("").Command("", "ip", "netns", "del", string(name))
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

//go:build linux

package consensus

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

// namespace is the ip(8) name of a network namespace. The empty name is the current namespace.
type namespace string

// do runs f in the namespace. Sockets and processes created by f remain in it.
func (n namespace) do(f func() error) error {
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

func (n namespace) dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = n.do(func() error {
		conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

func (n namespace) listen(address string) (at net.Listener, err error) {
	err = n.do(func() error {
		at, err = net.Listen("tcp", address)
		return err
	})
	return at, err
}

// command runs a program in the namespace with script as its input and returns its output.
func (n namespace) command(script, name string, args ...string) (output string, err error) {
	err = n.do(func() error {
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

// network is a bridge that connects one namespace per host.
type network struct {
	subnet string // first three octets; hosts are numbered from 1
	hub    namespace
	hosts  []namespace
}

// newNetwork requires root.
func newNetwork(number, hosts int) (*network, error) {
	n := &network{subnet: fmt.Sprintf("10.99.%d", number), hub: namespace(fmt.Sprintf("triflow%d-%d", os.Getpid(), number))}
	script := fmt.Sprintf("netns add %[1]s\n-n %[1]s link add hub type bridge\n-n %[1]s link set hub up\n", n.hub)
	for i := range hosts {
		host := namespace(fmt.Sprintf("%s-%d", n.hub, i))
		n.hosts = append(n.hosts, host)
		script += fmt.Sprintf("netns add %[1]s\n-n %[1]s link set lo up\nlink add wire netns %[1]s type veth peer name port%[3]d netns %[2]s\n"+
			"-n %[2]s link set port%[3]d master hub up\n-n %[1]s addr add %[4]s.%[5]d/24 dev wire\n-n %[1]s link set wire up\n", host, n.hub, i, n.subnet, i+1)
	}
	for line := range strings.Lines(script) {
		if _, err := namespace("").command("", "ip", strings.Fields(line)...); err != nil {
			return nil, errors.Join(err, n.close())
		}
	}
	for _, host := range n.hosts {
		if _, err := host.command("add table inet t; add chain inet t in { type filter hook input priority 0; }", "nft", "-f", "-"); err != nil {
			return nil, errors.Join(err, n.close())
		}
	}
	return n, nil
}

func (n *network) close() error {
	var errs []error
	for _, name := range append(n.hosts, n.hub) {
		if _, err := os.Stat("/run/netns/" + string(name)); err == nil {
			_, err = namespace("").command("", "ip", "netns", "del", string(name))
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

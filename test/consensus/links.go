//go:build linux

package consensus

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/test/harness/netns"
)

// links injects network faults between voters. A relay in front of each Raft port adds latency.
type links struct {
	network *netns.Network
	relays  []*relay
	lags    [][]atomic.Int64 // delay between each pair of hosts
}

// linkDelay is long enough to disturb some elections.
const linkDelay = 120 * time.Millisecond

// newLinks connects hosts 10.99.<number>.1 and so on.
func newLinks(number, hosts int) (*links, error) {
	n, err := netns.New(number, hosts)
	if err != nil {
		return nil, err
	}

	l := &links{network: n, lags: make([][]atomic.Int64, hosts)}
	for i, host := range n.Hosts {
		l.lags[i] = make([]atomic.Int64, hosts)
		listener, err := host.Listen(address(n.Subnet, i, relayPort))
		if err != nil {
			return nil, fmt.Errorf("%w, %w", err, l.close())
		}

		l.relays = append(l.relays, newRelay(listener,
			func(ctx context.Context) (net.Conn, error) { return host.Dial(ctx, address(n.Subnet, i, raftPort)) },
			func(from net.Addr) time.Duration {
				ip := from.(*net.TCPAddr).IP.To4()
				return time.Duration(l.lags[i][ip[3]-1].Load())
			}))
	}
	return l, nil
}

func (l *links) close() error {
	for _, r := range l.relays {
		_ = r.close() // the port disappears with the namespace
	}
	return l.network.Close()
}

// inject starts a network fault on the given hosts.
func (l *links) inject(k faultKind, hosts []int) error {
	for _, i := range hosts {
		for j := range l.network.Hosts {
			staysConnected := k == partialPartition && j != (i+1)%len(l.network.Hosts)
			if i == j || staysConnected {
				continue
			}
			if k == slowLink {
				l.lags[i][j].Store(int64(linkDelay))
				l.lags[j][i].Store(int64(linkDelay))
				continue
			}
			if k != dropInbound {
				if err := l.drop(i, j); err != nil {
					return err
				}
			}
			if k != dropOutbound {
				if err := l.drop(j, i); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// drop discards all packets from host i to host j.
func (l *links) drop(i, j int) error {
	from, _, _ := net.SplitHostPort(l.relays[i].listener.Addr().String())
	_, err := l.network.Hosts[j].Command(fmt.Sprintf("add rule inet t in ip saddr %s counter drop", from), "nft", "-f", "-")
	return err
}

var dropped = regexp.MustCompile(`packets (\d+)`)

// heal reverts all network faults and returns the sum of dropped packets and delayed bytes.
func (l *links) heal() (affected int64, err error) {
	for i, host := range l.network.Hosts {
		for j := range l.lags[i] {
			l.lags[i][j].Store(0)
		}

		affected += l.relays[i].delayed.Swap(0)
		output, err := host.Command("list chain inet t in\nflush chain inet t in\n", "nft", "-f", "-")
		if err != nil {
			return 0, err
		}

		for _, found := range dropped.FindAllStringSubmatch(output, -1) {
			n, _ := strconv.ParseInt(found[1], 10, 64)
			affected += n
		}
	}
	return affected, nil
}

// Ports are the same on every host.
const (
	rpcPort   = 7402
	raftPort  = 7420
	relayPort = 7421
)

// address returns the host:port of host i in a subnet.
func address(subnet string, i, port int) string { return fmt.Sprintf("%s.%d:%d", subnet, i+1, port) }

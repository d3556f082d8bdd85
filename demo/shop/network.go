package shop

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"
)

// network is an http.RoundTripper that resolves service names to loopback listeners.
type network struct {
	*http.Transport
	listeners map[string]net.Listener
}

// newNetwork opens a listener for each service except queue consumers. The caller must call close.
func newNetwork(specs []spec) (*network, error) {
	n := &network{listeners: map[string]net.Listener{}}
	for _, sp := range specs {
		if sp.consumes != nil {
			continue
		}

		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			n.close()
			return nil, fmt.Errorf("listen for %s: %w", sp.name, err)
		}

		n.listeners[sp.name] = l
	}
	var dialer net.Dialer
	n.Transport = &http.Transport{
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			name, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}

			l, known := n.listeners[name]
			if !known {
				return nil, fmt.Errorf("no such service: %s", name)
			}
			return dialer.DialContext(ctx, "tcp", l.Addr().String())
		},
	}
	return n, nil
}

// close closes idle connections and any listeners that are still open.
func (n *network) close() {
	for _, l := range n.listeners {
		_ = l.Close()
	}
	if n.Transport != nil {
		n.CloseIdleConnections()
	}
}

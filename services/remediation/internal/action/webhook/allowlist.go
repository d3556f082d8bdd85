package webhook

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// allowList restricts webhook targets to prevent server-side request forgery.
type allowList struct {
	hosts    map[string]bool // lower-case names and addresses
	prefixes []netip.Prefix
}

func newAllowList(entries []string) allowList {
	a := allowList{hosts: map[string]bool{}}
	for _, e := range entries {
		if p, err := netip.ParsePrefix(e); err == nil {
			a.prefixes = append(a.prefixes, p)
			continue
		}

		a.hosts[strings.ToLower(e)] = true
		if addr, err := netip.ParseAddr(e); err == nil {
			a.prefixes = append(a.prefixes, netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen()))
		}
	}
	return a
}

// checkURL rejects URLs with an unsupported scheme, credentials or an unlisted host.
func (a allowList) checkURL(u *url.URL) error {
	switch {
	case u.Scheme != "https" && u.Scheme != "http":
		return fmt.Errorf("scheme must be https or http, got %q", u.Scheme)
	case u.User != nil:
		return fmt.Errorf("URL for %s must not contain credentials", u.Hostname())
	}

	host := strings.ToLower(u.Hostname())
	if a.hosts[host] {
		return nil
	}
	if addr, err := netip.ParseAddr(host); err == nil && a.listed(addr.Unmap()) {
		return nil
	}
	return fmt.Errorf("host %q is not in remediation.webhook-allow", host)
}

// checkDial rejects unlisted private addresses. It runs after name resolution, which defeats DNS
// rebinding and alternative address notations.
func (a allowList) checkDial(address string) error {
	ap, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("%w: invalid address %s", action.ErrRefused, address)
	}

	addr := ap.Addr().Unmap().WithZone("")
	if isPrivate(addr) && !a.listed(addr) {
		return fmt.Errorf("%w: private or special address %s is not in remediation.webhook-allow", action.ErrRefused, addr)
	}
	return nil
}

func (a allowList) listed(addr netip.Addr) bool {
	for _, p := range a.prefixes {
		if p.Contains(addr) {
			return true
		}
	}
	return false
}

// isPrivate reports whether addr is not a public internet address. That includes the cloud metadata
// endpoints 169.254.169.254, fd00:ec2::254 and 100.100.100.200.
func isPrivate(addr netip.Addr) bool {
	if !addr.IsGlobalUnicast() || addr.IsPrivate() {
		return true // also loopback, link-local, multicast, unspecified, broadcast
	}

	for _, p := range specialRanges {
		if p.Contains(addr) {
			return true
		}
	}
	return false
}

// specialRanges lists IANA special-purpose ranges that net/netip does not classify. The last five
// embed IPv4 addresses.
var specialRanges = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"), // carrier-grade NAT
	netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("192.0.2.0/24"),
	netip.MustParsePrefix("198.18.0.0/15"),
	netip.MustParsePrefix("198.51.100.0/24"),
	netip.MustParsePrefix("203.0.113.0/24"),
	netip.MustParsePrefix("240.0.0.0/4"),
	netip.MustParsePrefix("2001:db8::/32"),
	netip.MustParsePrefix("fec0::/10"),
	netip.MustParsePrefix("::/96"),
	netip.MustParsePrefix("64:ff9b::/96"),
	netip.MustParsePrefix("64:ff9b:1::/48"),
	netip.MustParsePrefix("2002::/16"),
	netip.MustParsePrefix("2001::/32"),
}

// newTransport returns a transport that enforces the allowlist and ignores proxy settings.
func newTransport(a allowList) *http.Transport {
	dialer := &net.Dialer{
		Timeout: requestTimeout,
		Control: func(_, address string, _ syscall.RawConn) error { return a.checkDial(address) },
	}
	return &http.Transport{
		DialContext:            dialer.DialContext,
		TLSHandshakeTimeout:    requestTimeout,
		MaxResponseHeaderBytes: 64 << 10,
		IdleConnTimeout:        30 * time.Second,
		MaxIdleConns:           4,
		DisableCompression:     true, // prevents decompression bombs
		ForceAttemptHTTP2:      true,
	}
}

// isHost reports whether s is an IP address or consists of host name characters.
func isHost(s string) bool {
	if _, err := netip.ParseAddr(s); err == nil {
		return true
	}
	return s != "" && len(s) <= 253 && strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789-_.") == ""
}

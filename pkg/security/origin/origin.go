// Package origin protects HTTP listeners from web pages that a user of the same machine visits.
//
// A page can reach a loopback port in two ways. It can send a cross-origin request, whose response
// it cannot read but which may change state. Or its own host name can resolve to 127.0.0.1 (DNS
// rebinding), so that the browser treats the port as the page's origin. The Host header then
// contains that name.
package origin

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// Guard validates the Host header. A nil Guard allows only IP addresses and localhost. It is safe
// for concurrent use.
type Guard struct {
	allowed []string
	log     *slog.Logger
	warning rate.Sometimes
}

var hostName = regexp.MustCompile(`^[\w.-]+$`)

// ValidateHosts returns an error unless each entry is a host name or "*".
func ValidateHosts(names []string) error {
	for _, name := range names {
		if name != "*" && !hostName.MatchString(name) {
			return fmt.Errorf("allowed-hosts must be host names without a scheme or port, or *, got %q", name)
		}
	}
	return nil
}

// NewGuard returns a Guard that also allows the given host names. "*" allows all names. At most one
// rejection per minute is logged.
func NewGuard(allowedHosts []string, log *slog.Logger) *Guard {
	g := &Guard{log: log, warning: rate.Sometimes{Interval: time.Minute}}
	for _, name := range allowedHosts {
		g.allowed = append(g.allowed, normalize(name))
	}
	return g
}

// CheckHost returns an error if r arrived on a loopback address and its Host is not allowed. Using
// the address of the connection also protects wildcard listeners and kubectl port-forward. TLS
// requests are exempt, because the browser has checked the name against the certificate.
func (g *Guard) CheckHost(r *http.Request) error {
	local, isLoopback := localAddress(r)
	if !isLoopback || r.TLS != nil {
		return nil
	}

	name := normalize(r.Host)
	if isLocal(name) || g.allows(name) {
		return nil
	}

	err := fmt.Errorf("host %.255q is not allowed; use localhost or an IP address, or add the name to --allowed-hosts", name)
	if g != nil { // many SDKs do not log response bodies
		g.warning.Do(func() { g.log.Warn("request rejected", "server.address", local.String(), "error", err) })
	}

	return err
}

// allows reports whether name is an allowed host. g may be nil.
func (g *Guard) allows(name string) bool {
	if g == nil {
		return false
	}
	return slices.Contains(g.allowed, name) || slices.Contains(g.allowed, "*")
}

// Check returns an error for a cross-origin browser request whose method is not GET, HEAD or OPTIONS.
func Check(r *http.Request) error {
	switch {
	case new(http.CrossOriginProtection).Check(r) == nil:
		return nil
	case r.Header.Get("Sec-Fetch-Site") != "":
		return fmt.Errorf("cross-origin request from %.255q is not allowed", r.Header.Get("Origin"))
	}
	// Browsers omit Sec-Fetch-Site over plain HTTP, so the check has compared Origin with Host.
	return fmt.Errorf("cross-origin request is not allowed: Origin %.255q does not match Host %.255q; "+
		"a reverse proxy must forward the original Host header with its port (nginx: proxy_set_header Host $http_host)",
		r.Header.Get("Origin"), r.Host)
}

// Handler responds with 403 to requests that fail CheckHost or Check.
func (g *Guard) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := g.CheckHost(r)
		if err == nil {
			err = Check(r)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}

		next.ServeHTTP(w, r)
	})
}

// LoopbackOnly responds with 403 to requests that did not arrive on a loopback address.
func LoopbackOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, isLoopback := localAddress(r); !isLoopback {
			http.Error(w, "this path is served only on a loopback address; use kubectl port-forward or an SSH tunnel", http.StatusForbidden)
			return
		}

		next.ServeHTTP(w, r)
	})
}

// localAddress returns the TCP address on which r arrived, or nil.
func localAddress(r *http.Request) (address *net.TCPAddr, isLoopback bool) {
	address, isTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return address, isTCP && address.IP.IsLoopback()
}

// IsExposed reports whether other hosts may reach a listen address of the form host:port. An empty
// address disables its listener.
func IsExposed(address string) bool {
	host, _, _ := net.SplitHostPort(address) // listening reports an invalid address
	isLoopback := host == "localhost" || net.ParseIP(host).IsLoopback()

	return address != "" && !isLoopback
}

// normalize returns host in lower case, without a port or trailing dot.
func normalize(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// isLocal reports whether name does not depend on DNS (RFC 6761, section 6.3). It is empty in
// HTTP/1.0 health checks, but never in a browser's request.
func isLocal(name string) bool {
	_, err := netip.ParseAddr(name)
	isIP := err == nil
	isLocalhost := name == "localhost" || strings.HasSuffix(name, ".localhost")
	return isIP || isLocalhost || name == ""
}

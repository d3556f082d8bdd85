package spanclass

import (
	"bytes"
	"strconv"
)

// PeerKind is the type of a dependency.
type PeerKind uint8

const (
	// NoPeer means that the attributes do not identify a dependency.
	NoPeer PeerKind = iota
	// Endpoint is an address or a peer.service. It may belong to an instrumented service.
	Endpoint
	// Database is a database or cache.
	Database
	// Queue is a destination of a messaging system.
	Queue
)

// Peer is the remote side of a span.
type Peer struct {
	Kind PeerKind
	// IsHost reports whether Location is a network address.
	IsHost bool
	// Port is the port at Location. It is 0 if it is unknown or Location is not a host.
	Port uint16
	// System is the database or messaging product. It is empty for an Endpoint.
	System []byte
	// Location is a host, a peer.service, a database name or a messaging destination. It may be
	// empty if System is not.
	Location []byte
}

// temporaryDestination replaces generated destination names, whose number is unbounded.
var temporaryDestination = []byte("(temporary)")

// AppendName appends the name of the dependency, such as "postgresql@db", "redis@cache:6380",
// "kafka@orders" or "api.example.com". It uses the current name of the system and lower-case host
// names, and omits the default port, as many instrumentations do. It appends nothing for NoPeer.
func (p *Peer) AppendName(dst []byte) []byte {
	start := len(dst)
	dst = appendLower(dst, p.System)
	if current, ok := known.SystemNames[string(dst[start:])]; ok {
		dst = append(dst[:start], current...)
	}

	defaultPort := known.DefaultPorts[string(dst[start:])]
	if len(p.System) > 0 && len(p.Location) > 0 {
		dst = append(dst, '@')
	}

	switch {
	case !p.IsHost && p.Port == 0, hasPrefix(p.Location, "/"):
		return append(dst, p.Location...)
	case p.Port == 0, p.Port == defaultPort, defaultPort == 0 && (p.Port == 80 || p.Port == 443):
		return appendLower(dst, p.Location)
	case bytes.IndexByte(p.Location, ':') >= 0:
		dst = append(appendLower(append(dst, '['), p.Location), ']')
	default:
		dst = appendLower(dst, p.Location)
	}
	return strconv.AppendUint(append(dst, ':'), uint64(p.Port), 10)
}

// DefaultPort returns the port that the name of a dependency omits for a system, or 0 if the system is unknown.
func DefaultPort(system string) uint16 { return known.DefaultPorts[system] }

func appendLower(dst, text []byte) []byte {
	for _, c := range text {
		dst = append(dst, toLower(c))
	}
	return dst
}

func (a *attributes) describePeer(p *Peer) {
	switch {
	case a.dbSystem != nil:
		p.Kind, p.System = Database, a.dbSystem
		if a.address == nil {
			p.Location = a.dbNamespace
		}
	case a.broker != nil:
		p.Kind = Queue
		p.System = a.broker
		p.Location = a.destinationName()
	default:
		p.Location = a.peerService
	}
	if p.Location == nil {
		if host, port := a.hostPort(); len(host) > 0 {
			p.Location = bytes.TrimSuffix(host, []byte("."))
			p.Port = uint16(port)
			p.IsHost = true
		}
	}
	if p.Kind == NoPeer && p.Location != nil {
		p.Kind = Endpoint
	}
}

func (a *attributes) destinationName() []byte {
	switch {
	case a.template != nil:
		return a.template
	case a.temporary, hasPrefix(a.destination, "amq.gen-"), hasPrefix(a.destination, "_INBOX."): // RabbitMQ, NATS
		return temporaryDestination
	}
	return a.destination
}

// hostPort prefers the logical address to that of the socket, which may be a proxy's.
func (a *attributes) hostPort() (host []byte, port int) {
	address := a.address
	if address == nil {
		address, _ = splitURL(a.url)
	}

	host, port = splitHostPort(address)
	if len(host) == 0 {
		host, port = a.socketAddress, a.socketPort
	}

	if a.port != 0 {
		port = a.port
	}
	return host, port
}

// splitURL returns the host and port of a URL, without credentials, and the part after them.
func splitURL(url []byte) (authority, rest []byte) {
	slash := bytes.IndexByte(url, '/')
	if slash < 1 || !hasPrefix(url[slash-1:], "://") {
		return nil, url
	}

	authority = before(before(before(url[slash+2:], '/'), '?'), '#')
	rest = url[slash+2+len(authority):]
	return authority[bytes.LastIndexByte(authority, '@')+1:], rest
}

// splitHostPort is like net.SplitHostPort, but the port is optional.
func splitHostPort(address []byte) (host []byte, port int) {
	if hasPrefix(address, "[") {
		host, rest, _ := bytes.Cut(address[1:], []byte("]"))
		return host, parseNumber(bytes.TrimPrefix(rest, []byte(":")))
	}
	if colon := bytes.IndexByte(address, ':'); colon >= 0 {
		port = parseNumber(address[colon+1:])
		if port != 0 {
			return address[:colon], port
		}
	}
	return address, 0
}

package transport

import (
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// Member identifies a replica. All fields are encoded in the Raft server address, so the Raft
// configuration is enough to reach every member over both Raft and gRPC.
type Member struct {
	Name string
	// Raft and RPC are host:port addresses. RPC may be empty.
	Raft, RPC string
	// Incarnation changes when a voter loses its data. A new incarnation does not receive messages
	// addressed to the old one, in particular vote requests.
	Incarnation uint64
}

// Address encodes m as a Raft server address.
func (m Member) Address() raft.ServerAddress {
	return raft.ServerAddress(strings.Join([]string{m.Name, m.Raft, m.RPC, strconv.FormatUint(m.Incarnation, 16)}, "|"))
}

// ParseMember decodes the result of Member.Address. It returns the zero Member for invalid input.
func ParseMember(a raft.ServerAddress) Member {
	parts := strings.Split(string(a), "|")
	if len(parts) != 4 {
		return Member{}
	}

	incarnation, err := strconv.ParseUint(parts[3], 16, 64)
	if err != nil {
		return Member{}
	}
	return Member{parts[0], parts[1], parts[2], incarnation}
}

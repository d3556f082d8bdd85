package sampling

import (
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// Member identifies a replica. All fields are encoded in the Raft server address, so the Raft
// configuration is enough to reach every member over both Raft and gRPC.
type member struct {
	Name string
	// Raft and RPC are host:port addresses. RPC may be empty.
	Raft, RPC string
	// Incarnation changes when a voter loses its data. A new incarnation does not receive messages
	// addressed to the old one, in particular vote requests.
	Life uint64
}

// Address encodes m as a Raft server address.
func (m member) address() raft.ServerAddress {
	return raft.ServerAddress(strings.Join([]string{m.Name, m.Raft, m.RPC, strconv.FormatUint(m.Life, 16)}, "|"))
}

// ParseMember decodes the result of Member.Address. It returns the zero Member for invalid input.
func readMember(a raft.ServerAddress) member {
	parts := strings.Split(string(a), "|")
	if len(parts) != 4 {
		return member{}
	}
	life, err := strconv.ParseUint(parts[3], 16, 64)
	if err != nil {
		return member{}
	}
	return member{parts[0], parts[1], parts[2], life}
}

// Servers returns the latest membership known to node and its log index.
func members(node *raft.Raft) (list []raft.Server, index uint64) {
	f := node.GetConfiguration()
	return f.Configuration().Servers, f.Index() // this future never fails
}

// FindServer returns the named server, or the zero value.
func named(list []raft.Server, name string) raft.Server {
	for _, s := range list {
		if string(s.ID) == name {
			return s
		}
	}
	return raft.Server{}
}

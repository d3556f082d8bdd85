package identity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

func rowOf(service, name string, role summary.Role, peer summary.Peer, errorText string) *summary.Row {
	r := &summary.Row{Key: summary.Key{Step: summary.Step{Service: service, Name: name, Peer: peer}, Role: role}}
	if errorText != "" {
		r.Outcome = summary.Failed
		r.Text = errorText
	}

	return r
}

func TestErrorsAndInternalSpansNameTheServerOfAProtocol(t *testing.T) {
	bind := rowOf("sso", "LDAPContextManager.create", summary.Internal, summary.Peer{}, "")
	mail := rowOf("web", "POST /contact", summary.Request, summary.Peer{}, "smtplib.SMTPRecipientsRefused: 550")
	table := New(nil, []*summary.Row{bind, mail}, nil)

	require.Equal(t, "ldap", table.Callee(&bind.Key).ID())
	require.Equal(t, table.Find("smtp"), table.Mentions(table.Sender("web", ""), mail.Text))
	require.Len(t, table.Find("smtp"), 1)
}

func TestOnlyAnUncommonPortJoinsAnAddressWithAName(t *testing.T) {
	for port, want := range map[string]string{"7700": "search:7700", "8080": "10.0.0.16:8080"} {
		peer := func(host string) summary.Peer {
			return summary.Peer{ID: host + ":" + port, Kind: entity.External, Address: host + ":" + port}
		}

		proxied := rowOf("proxy", "egress", summary.Call, peer("10.0.0.16"), "")
		table := New(nil, []*summary.Row{proxied, rowOf("web", "GET", summary.Call, peer("search"), "")}, nil)

		require.Equal(t, want, table.Callee(&proxied.Key).ID())
	}
}

func TestStoreWithoutAnAddress(t *testing.T) {
	unaddressed := summary.Peer{ID: "postgresql", Kind: entity.Database}
	addressed := summary.Peer{ID: "postgresql@db", Kind: entity.Database, Address: "db:5432"}

	for errorText, want := range map[string]string{"too many connections": "postgresql@db", "": "the postgresql database of web"} {
		rows := []*summary.Row{rowOf("web", "SELECT", summary.Call, unaddressed, errorText), rowOf("web", "SELECT", summary.Call, addressed, "")}
		for _, r := range rows {
			r.Detail = "SELECT 1"
		}

		require.Equal(t, want, New(nil, rows, nil).Callee(&rows[0].Key).ID())
	}
}

package mcpapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/search"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func newIdentityAPI() (API, *fakeBackend) {
	return newTestAPI(map[string]any{
		diagnosisv1.DiagnosisService_ListIdentities_FullMethodName: &diagnosisv1.ListIdentitiesResponse{Identities: []*diagnosisv1.Identity{
			{Id: "payment", Name: "payment", Replicas: []string{"payment-2"}, Dependencies: []*diagnosisv1.Relation{{Name: "postgresql@db"}}},
			{Id: "postgresql@db", Name: "postgresql@db", Aliases: []*diagnosisv1.Relation{{Name: "postgres"}}},
		}},
	})
}

func TestSearchesAcceptTheNamesOfFacts(t *testing.T) {
	api, _ := newIdentityAPI()

	for _, test := range []struct {
		service    string
		conditions func(namedEntity) []string
		// stored is a part of the only query that has results.
		stored string
	}{
		{service: "postgresql@db", conditions: namedEntity.spanConditions, stored: `server.address="db"`},
		{service: "postgresql@db", conditions: namedEntity.spanConditions, stored: `service="payment" (db.system.name="postgresql"`},
		{service: "postgresql@db", conditions: namedEntity.senderConditions, stored: `service="postgres"`},
		{service: "payment-2", conditions: namedEntity.senderConditions, stored: `service="payment" (service.instance.id="payment-2"`},
	} {
		run := func(query string) (string, error) {
			_, err := search.ParseTraces(query)
			require.NoError(t, err)
			require.Regexp(t, "^timeout .* retry$", query)

			if strings.Contains(query, test.stored) {
				return "found", nil
			}

			return noResults, nil
		}

		query := "timeout service=" + test.service + " retry"

		text, err := api.searchEntity(t.Context(), entitySearch{query: query, service: test.service, conditions: test.conditions, run: run})
		require.NoError(t, err)
		require.Regexp(t, "another query.*\nfound$", text, test.stored)
	}
}

func TestDiffAcceptsAReplica(t *testing.T) {
	api, backend := newIdentityAPI()

	_, err := api.diff(t.Context(), diffArguments{Service: "payment-2"})
	require.NoError(t, err)
	require.Equal(t, "payment", backend.request.(*diagnosisv1.DiffRequest).GetService())
}

func TestDiffListsEveryNotableFactAndCountsTheRest(t *testing.T) {
	d := &diagnosisv1.Difference{OmittedFacts: 3}
	for n := range maxMinorFacts + 5 {
		d.Facts = append(d.Facts, &diagnosisv1.Fact{Text: fmt.Sprint("fact ", n)})
	}

	d.Facts = append(d.Facts, &diagnosisv1.Fact{Text: "deciding", Notable: true})

	api, _ := newTestAPI(map[string]any{diagnosisv1.DiagnosisService_Diff_FullMethodName: &diagnosisv1.DiffResponse{Difference: d}})

	text, err := api.diff(t.Context(), diffArguments{})
	require.NoError(t, err)
	require.Regexp(t, `(?s)left out: 8\..*notable=true fact="deciding"`, text)
}

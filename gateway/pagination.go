package gateway

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const maxPageSize = 1000

// wholeList describes a list that its service returns in full, and that the gateway paginates.
type wholeList struct {
	// rows is the repeated field of the response.
	rows  protoreflect.Name
	order pagination.Order
	// key has the fields that identify a row, in the order of sorting.
	key []protoreflect.Name
}

func sortedList(rows protoreflect.Name, key ...protoreflect.Name) wholeList {
	return wholeList{rows: rows, order: pagination.ByKey, key: key}
}

func rankedList(rows protoreflect.Name, key ...protoreflect.Name) wholeList {
	return wholeList{rows: rows, order: pagination.ByRank, key: key}
}

// wholeLists returns the lists by procedure. The other lists are read from a store, and their
// services paginate them.
func wholeLists() map[string]wholeList {
	return map[string]wholeList{
		assemblyv1.AssemblyService_ListServices_FullMethodName:         sortedList("services", "name", "id"),
		assemblyv1.AssemblyService_ListCharges_FullMethodName:          rankedList("entries", "service_id", "span_name", "span_kind"),
		assemblyv1.AssemblyService_ListStatements_FullMethodName:       rankedList("statements", "text"),
		assemblyv1.AssemblyService_ListClockOffsets_FullMethodName:     sortedList("clocks", "host"),
		diagnosisv1.DiagnosisService_ListIdentities_FullMethodName:     sortedList("identities", "id"),
		diagnosisv1.DiagnosisService_ListMutes_FullMethodName:          rankedList("mutes", "id"),
		diagnosisv1.DiagnosisService_ListServiceStates_FullMethodName:  sortedList("states", "service", "service_id"),
		diagnosisv1.DiagnosisService_ListMetricMeanings_FullMethodName: sortedList("metrics", "name"),
		ingestionv1.IngestionService_ListQuality_FullMethodName:        rankedList("services", "signal", "service_id"),
		ingestionv1.IngestionService_ListTenants_FullMethodName:        rankedList("tenants", "name"),
		remediationv1.RemediationService_ListPlaybooks_FullMethodName:  rankedList("playbooks", "name"),
		samplingv1.DocumentService_ListDocuments_FullMethodName:        sortedList("documents", "name"),
		samplingv1.DocumentService_ListDocumentVersions_FullMethodName: rankedList("versions", "version"),
		samplingv1.LeaseService_ListLeases_FullMethodName:              sortedList("leases", "name"),
	}
}

// pagingConn paginates whole lists if a request has a page size or a page token. It runs after the
// responses of replicas are merged.
type pagingConn struct {
	grpc.ClientConnInterface
	lists map[string]wholeList
}

// Invoke implements grpc.ClientConnInterface.
func (c pagingConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	list, isWhole := c.lists[method]
	if !isWhole || !pagination.IsRequested(in.(pagination.Request)) {
		return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	}

	req := in.(pagination.Request)
	pager, err := pagination.NewPager(req, list.order, maxPageSize, maxPageSize)
	if err != nil {
		return err
	}
	if err := c.ClientConnInterface.Invoke(ctx, method, in, out, opts...); err != nil {
		return err
	}

	resp := out.(proto.Message).ProtoReflect()
	list.keepPage(pager, resp)
	if req.GetPageToken() != "" {
		list.clearOtherLists(resp)
	}
	return nil
}

// keepPage removes the rows of other pages from resp, and sets its next_page_token.
func (l wholeList) keepPage(pager pagination.Pager, resp protoreflect.Message) {
	fields := resp.Descriptor().Fields()
	field := fields.ByName(l.rows)

	all := resp.Get(field).List()
	rows := make([]protoreflect.Value, all.Len())
	for i := range rows {
		rows[i] = all.Get(i)
	}

	page, token := pagination.Page(pager, rows, l.rowKey)

	resp.Clear(field)

	for _, row := range page {
		resp.Mutable(field).List().Append(row)
	}
	resp.Set(fields.ByName("next_page_token"), protoreflect.ValueOfString(token))
}

// clearOtherLists removes the repeated fields that the first page already had, so that a client can
// concatenate the pages.
func (l wholeList) clearOtherLists(resp protoreflect.Message) {
	for field := range resp.Range {
		if field.IsList() && field.Name() != l.rows {
			resp.Clear(field)
		}
	}
}

func (l wholeList) rowKey(row protoreflect.Value) string {
	m := row.Message()

	var key strings.Builder
	for _, name := range l.key {
		key.WriteString(m.Get(m.Descriptor().Fields().ByName(name)).String())
		key.WriteByte(0) // sorts before every character of a longer value
	}
	return key.String()
}

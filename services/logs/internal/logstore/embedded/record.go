package embedded

import (
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// record returns record i in API form, without its resource and scope.
func (o *chunkView) record(i int) (*logsv1.LogRecord, error) {
	r := &o.logs.Records[i]
	log, err := logstore.APIRecord(&o.logs, r, o.resource(r.Resource), o.received[i])
	if err != nil {
		return nil, err
	}

	log.Id, log.Tenant, log.TemplateId = o.position(i).ID.String(), o.store.tenant, o.templates[i].String()
	return log, nil
}

// fullRecord returns record i with its resource and scope.
func (o *chunkView) fullRecord(i int) (*logsv1.LogRecord, error) {
	log, err := o.record(i)
	if err != nil {
		return nil, err
	}
	return log, logstore.SetResourceAndScope(log, &o.logs, &o.logs.Records[i])
}

package consensus

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// document names the register for the run's document.
const document = "document"

// updateDocument reads the run's document and replaces it by compare-and-set.
func (c *client) updateDocument(ctx context.Context) error {
	name := fmt.Sprintf("test.%d", c.seed)
	now, err := c.voter.GetDocument(ctx, &samplingv1.GetDocumentRequest{Name: name})
	if err != nil && status.Code(err) != codes.NotFound {
		return err
	}
	c.changes++
	in := change{from: now.GetDocument().GetContent(), to: fmt.Sprintf("%s.%d", c.name(), c.changes)}
	began := c.history.now()
	got, err := c.voter.UpdateDocument(ctx, &samplingv1.UpdateDocumentRequest{Name: name, Content: in.to, Etag: now.GetDocument().GetEtag()})
	switch {
	case status.Code(err) == codes.Aborted:
		c.history.add(document, c.number, began, in, stale{})
		return errStale
	case err != nil:
		c.history.add(document, c.number, began, in, indeterminate{})
		return err
	}
	c.history.add(document, c.number, began, in, version{got.GetDocument().GetContent(), got.GetDocument().GetVersion()})
	return nil
}

// leaseTTL is the minimum that the service accepts.
const leaseTTL = time.Second

// useLease acquires, renews or releases the run's lease.
func (c *client) useLease(ctx context.Context) error {
	name := fmt.Sprintf("test.%d", c.seed)
	if c.random.IntN(3) == 0 {
		c.ledger.recordRelease(c.name())
		_, err := c.voter.ReleaseLease(ctx, &samplingv1.ReleaseLeaseRequest{Name: name, Holder: c.name()})
		return err
	}

	minToken := c.ledger.token()
	got, err := c.voter.AcquireLease(ctx, &samplingv1.AcquireLeaseRequest{Name: name, Holder: c.name(), Ttl: durationpb.New(leaseTTL)})
	if status.Code(err) == codes.Aborted {
		return nil // held by another client
	}
	if err == nil {
		c.ledger.recordGrant(leaseGrant{c.name(), got.GetLease().GetToken(), got.GetLease().GetExpireTime().AsTime()}, minToken, time.Now())
	}
	return err
}

type leaseGrant struct {
	holder string
	token  uint64
	until  time.Time
}

// token returns the highest fencing token granted so far.
func (l *ledger) token() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lease.token
}

// recordRelease records that holder no longer relies on the lease. Call it before releasing.
func (l *ledger) recordRelease(holder string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lease.holder == holder {
		l.lease.until = time.Time{}
	}
}

// recordGrant checks that tokens increase and that grants do not overlap. minToken is the highest
// token known when the request was sent.
func (l *ledger) recordGrant(t leaseGrant, minToken uint64, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	before := l.lease
	switch {
	case t.token < minToken:
		l.violationf("lease granted as %+v after token %d", t, minToken)
	case t.token < before.token:
		return // delayed response
	case t.token == before.token && t.holder != before.holder, t.token > before.token && now.Before(before.until):
		l.violationf("two holders of the lease at %v: %+v and %+v", now, before, t)
	}

	l.lease = t
}

package remediation

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func stamp(t time.Time) *timestamppb.Timestamp { return timestamppb.New(t) }

func TestAuditLogDetectsTampering(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	a, err := openAudit(path)
	require.NoError(t, err)
	for _, e := range []string{"proposed", "approved", "step_started"} {
		require.NoError(t, a.Append(time.Unix(1, 5), &remediationv1.Remediation{Tenant: "shop", Id: "p1"}, e, "ann", "détail"))
	}
	require.NoError(t, a.Close())
	original, err := os.ReadFile(path)
	require.NoError(t, err)
	lines := bytes.SplitAfter(original, []byte("\n"))

	for name, c := range map[string]struct {
		text    []byte
		corrupt bool
	}{
		"unmodified":          {original, false},
		"empty":               {nil, false},
		"a torn last line":    {original[:len(original)-3], false},
		"a torn first line":   {original[:5], false},
		"another detail":      {bytes.Replace(original, []byte("détail"), []byte("detail"), 1), true},
		"another tenant":      {bytes.ReplaceAll(original, []byte("shop"), []byte("bank")), true},
		"another actor":       {bytes.Replace(original, []byte("ann"), []byte("bob"), 1), true},
		"removed line":        {bytes.Join([][]byte{lines[0], lines[1], lines[3]}, nil), true},
		"removed first entry": {bytes.Join([][]byte{lines[0], lines[2], lines[3]}, nil), true},
		"duplicated line":     {bytes.Join([][]byte{lines[0], lines[1], lines[1], lines[2]}, nil), true},
		"swapped lines":       {bytes.Join([][]byte{lines[0], lines[2], lines[1], lines[3]}, nil), true},
		"another format":      {append([]byte("hello\n"), original...), true},
		"invalid JSON":        {append(bytes.Clone(original), "x\n"...), true},
		"oversized line":      {append(bytes.Clone(original), bytes.Repeat([]byte("x"), 2*maxAuditLine)...), true},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, os.WriteFile(path, c.text, 0o600))
			a, err := openAudit(path)
			require.NoError(t, err)
			defer func() { require.NoError(t, a.Close()) }()
			if c.corrupt {
				require.ErrorIs(t, a.Err(), ErrAudit)
				require.ErrorIs(t, a.Append(time.Unix(2, 0), &remediationv1.Remediation{Tenant: "shop", Id: "p1"}, "approved", "ann", ""), ErrAudit)
				after, err := os.ReadFile(path)
				require.NoError(t, err)
				require.Equal(t, c.text, after, "a corrupt log must not be modified")
				return
			}
			require.NoError(t, a.Err())
			require.NoError(t, a.Append(time.Unix(2, 0), &remediationv1.Remediation{Tenant: "shop", Id: "p1"}, "succeeded", "ann", ""))
			b, err := openAudit(path)
			require.NoError(t, err)
			require.NoError(t, b.Err())
			require.NoError(t, b.Close())
		})
	}
}

func TestCorruptAuditLogBlocksActionsOnly(t *testing.T) {
	for name, tamper := range map[string]func([]byte) []byte{
		"changed":   func(b []byte) []byte { return bytes.Replace(b, []byte("triflow\""), []byte("trifl0w\""), 1) },
		"truncated": func(b []byte) []byte { return b[:bytes.LastIndexByte(b[:len(b)-1], '\n')+1] },
		"emptied":   func([]byte) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			h.open()
			h.diagnosis.set("i1", cause("cart", slow, 0.9))
			h.diagnosis.set("i2", cause("db", slow, 0.9))
			h.poll(1)
			plans := h.s.all()
			require.NoError(t, h.approve(plans[0]))
			path := filepath.Join(h.dir, "audit.log")
			trail, err := os.ReadFile(path)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path, tamper(trail), 0o600))

			h.open()
			require.ErrorIs(t, h.s.Ready(), ErrAudit)
			require.Len(t, h.s.all(), 2)
			require.ErrorIs(t, h.s.poll(t.Context()), ErrAudit)
			require.ErrorIs(t, h.s.run(t.Context(), h.s.all()[0]), ErrAudit)
			err = h.approve(plans[1])
			require.Equal(t, codes.FailedPrecondition, status.Code(err))
			require.ErrorContains(t, err, "audit log is corrupt")
			require.Zero(t, h.sampling.updates)
		})
	}
}

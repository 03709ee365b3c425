package replay

import (
	"context"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WriteBackup is backup.Write for the state of one replica, which no majority has confirmed. It reports
// whether the store has streams, which the backup omits.
func WriteBackup(ctx context.Context, m *kvmachine.Machine, out io.Writer) (_ backup.Found, streams bool, _ error) {
	extras := backup.Extras{
		Access: m.Access(), StreamsOmitted: kvmachine.StreamTotals(m).Streams > 0, WithoutMajority: true,
		Leases: func(context.Context, model.Revision) ([]model.LeaseStatus, bool, error) {
			return m.Leases(), true, nil
		},
	}
	all, err := backup.Write(ctx, m, model.Local, extras, out)
	return all, extras.StreamsOmitted, err
}

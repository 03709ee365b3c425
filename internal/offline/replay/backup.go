package replay

import (
	"context"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WriteBackup is backup.Write for the state of one replica, which no majority has confirmed. It reports
// whether the store has streams, which only keysOnly accepts.
func WriteBackup(
	ctx context.Context, m *kvmachine.Machine, out io.Writer, keysOnly bool,
) (_ backup.Found, streams bool, _ error) {
	streams = kvmachine.StreamTotals(m).Streams > 0
	extras := backup.Extras{
		Access: m.Access(), KeysOnly: keysOnly, WithoutMajority: true,
		HasStreams: func(context.Context, model.Revision) (bool, error) { return streams, nil },
		Leases: func(context.Context, model.Revision) ([]model.LeaseStatus, bool, error) {
			return m.Leases(), true, nil
		},
	}
	all, err := backup.Write(ctx, m, model.Local, extras, out)
	return all, streams, err
}

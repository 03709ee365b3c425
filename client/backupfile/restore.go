package backupfile

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// RestoreOptions are the settings of [Restore].
type RestoreOptions struct {
	// These fields are as in kv.RestoreOptions.
	Name                                                  string
	Overwrite, KeysOnly, SkipChecksum, AllowLowerRevision bool
	MinRevision                                           model.Revision
	// Timeout limits each transaction. Default: only the context does.
	Timeout time.Duration
	// Progress, if set, is called repeatedly with the number of keys restored so far.
	Progress func(keys uint64)
}

// Restored describes a restore.
type Restored struct {
	Keys   uint64
	Leases int
	// Records is the number of users, roles, tokens and quotas.
	Records int
	// StreamsOmitted is true if the original store had streams.
	StreamsOmitted bool
	// Warnings are for the operator. For example, they name the credentials that are valid again.
	Warnings []string
}

// Restore loads a backup into the client's store, with the checks and effects of kv.Restore. If the backup enables
// authentication, that happens before the first key is written. Until Restore returns, all calls of c then use an
// administrator's temporary token, even without TLS.
func Restore(ctx context.Context, c *client.Client, r io.Reader, opts RestoreOptions) (Restored, error) {
	settings := backup.Options{
		Name: cmp.Or(opts.Name, "the backup"), Overwrite: opts.Overwrite, SkipChecksum: opts.SkipChecksum,
		MinRevision: opts.MinRevision, AllowLowerRevision: opts.AllowLowerRevision,
		Timeout: opts.Timeout, Progress: opts.Progress, Refused: refusedByCluster, Remote: true,
	}
	if !opts.KeysOnly {
		settings.Access = accessStore{c}
	}
	done, err := backup.Restore(ctx, c, r, settings)
	if err != nil {
		return Restored{}, err
	}
	return Restored{done.Keys, done.Leases, done.Records, done.StreamsOmitted, done.Warnings()}, nil
}

// refusedByCluster is backup.Options.Refused.
func refusedByCluster(err error) bool {
	invalid, ok := errors.AsType[*client.InvalidError](err)
	return errors.Is(err, client.ErrDenied) ||
		errors.Is(err, client.ErrUnsupported) || (ok && invalid.Field == "format")
}

// accessStore is a client as a backup.AccessStore.
type accessStore struct{ *client.Client }

// Access returns the store's access state.
func (s accessStore) Access(ctx context.Context) (*access.State, error) {
	state, _, err := s.Client.Access(ctx)
	return state, err
}

package importer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Store is the destination of an import: a *kv.Store or a *client.Client. If you wrap either type,
// your wrapper should also forward the methods RaiseRevision, Group, Access and ChangeAccess.
// Without these methods, the import can't raise the revision or copy users, and reports the problem
// to Options.Warn.
type Store interface {
	coord.Store
	// GrantID creates a lease with the given ID.
	GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error
	// KeepAliveAll renews leases, and returns those that do not exist.
	KeepAliveAll(ctx context.Context, ids ...model.LeaseID) (missing []model.LeaseID, err error)
	// LeaseStatus returns a lease and its keys.
	LeaseStatus(ctx context.Context, id model.LeaseID) (model.LeaseStatus, error)
}

// Options are the settings of an import. The callbacks are optional. The import calls them one at a
// time, and waits for each to return.
type Options struct {
	// Overwrite allows importing into a store that has keys. The import deletes all existing keys
	// before it writes etcd's keys. It still fails if another client has written during or after a Follow that did
	// not finish.
	Overwrite bool
	// SkipUsers leaves out etcd's users and roles. The import then never enables authentication.
	//
	// A cluster with several stores keeps its users in only one of them. Without SkipUsers, an import of
	// protected keys into another store fails before the first key, unless the cluster has users.
	SkipUsers bool
	// Users is called before the first key is written, with a summary of the copied users and roles. If the
	// import has enabled authentication, the summary has the new token of the user root. That token
	// is not reported anywhere else. If Users is nil, the import skips users and roles with a
	// warning, to avoid locking you out. If that would leave protected keys open, and neither Warn nor SkipUsers
	// is set, the import fails before it changes any key.
	//
	// Follow makes that call only to report the token. It calls Users at its end with the summary and the same token.
	Users func(Users)
	// Progress is called as batches of keys are written. The argument is the fraction of the copy
	// that is complete, from 0 to 1. Follow calls it only during the initial copy.
	Progress func(done float64)
	// Reached is called by Follow with the last etcd revision that has been copied. The first call
	// follows the initial copy. Further calls are made every second if the revision has changed.
	Reached func(revision int64)
	// Waiting is called while Follow can't reach etcd, at most once per DialOptions.Timeout. The
	// argument is the error of the latest attempt.
	Waiting func(err error)
	// Warn is called for problems that don't stop the import. For example, it is called if the
	// store's revision could not be raised or some users were not copied. It is also called if etcd
	// requires authentication but the store does not. By default, warnings go to slog's default
	// logger.
	Warn func(err error)
}

var (
	// ErrNotEmpty means that the store holds keys and Options.Overwrite is not set.
	ErrNotEmpty = errors.New("the store is not empty")
	// ErrIncomplete means that Follow was stopped before it had copied everything, or could not confirm that.
	ErrIncomplete = errors.New("the copy may be incomplete")
	// ErrSameStore means that the import would copy a store into itself: the source address is an
	// etcd port of the destination store.
	ErrSameStore = errors.New("the source is the store itself")
)

// FromSnapshot copies a file from "etcdctl snapshot save" into a store, and returns the snapshot's
// revision. No key was written if the error is ErrNotSnapshot, ErrDamaged or ErrNotEmpty. A key or
// value larger than 4 KiB or 4,088 KiB causes [model.ErrTooLarge] before
// any key is written.
func FromSnapshot(ctx context.Context, path string, to Store, opts Options) (revision int64, err error) {
	c, err := newContent()
	if err != nil {
		return 0, err
	}
	defer c.close()
	if err := readSnapshot(ctx, path, c); err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return c.revision, withWriter(ctx, to, opts, func(ctx context.Context, w *writer) error { return w.copy(ctx, c) })
}

// FromEtcd copies the current contents of a running etcd into a store. It returns the etcd revision
// at which it read the keys. No key was written if the error is ErrSameStore or ErrNotEmpty. A key
// or value larger than 4 KiB or 4,088 KiB causes [model.ErrTooLarge]
// before any key is written.
func FromEtcd(ctx context.Context, from *Etcd, to Store, opts Options) (revision int64, err error) {
	err = withWriter(ctx, to, opts, func(ctx context.Context, w *writer) error {
		c, err := readOther(ctx, from, w)
		if err != nil {
			return err
		}
		defer c.close()
		revision = c.revision
		return w.copy(ctx, c)
	})
	return revision, err
}

// readOther reads an etcd cluster. It fails if that is the writer's own store, which it detects by
// the session's lease. The caller must close the content.
func readOther(ctx context.Context, from *Etcd, w *writer) (*content, error) {
	ttl, err := from.grantedTTL(ctx, w.session.ID())
	if err != nil {
		return nil, err
	}
	if ttl > 0 {
		return nil, ErrSameStore
	}
	c, err := newContent()
	if err != nil {
		return nil, err
	}
	if err := from.read(ctx, c); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

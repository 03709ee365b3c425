package undo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrUnavailable means that the requested past state is not in the store's history, the backup
// archive or the store's Raft log. Nothing was written.
var ErrUnavailable = errors.New("undo: that state is not available")

// Options are the settings of the function Prefix. Set exactly one of the fields Prefix and All,
// and exactly one of Revision and Time.
type Options struct {
	// Prefix selects the keys to restore, and All selects every key.
	Prefix []byte
	All    bool
	// Revision is the revision to return to: the last revision before the mistake.
	Revision model.Revision
	// Time selects the last revision appended by that time, according to the leader's clock.
	Time time.Time
	// Archive, if set, is a backup archive that is searched for the past state before the store's
	// Raft log. The archive is not used if Revision is still in the store's history.
	Archive *archive.Archive
	// DryRun reports the changes without making them.
	DryRun bool
	// OnlyMissing limits the undo to recreating the keys that no longer exist. By default, changed
	// keys are also reverted, and keys that were created after the selected revision or time are
	// deleted.
	OnlyMissing bool
	// DetachEnded also restores keys whose lease has ended, and attaches them to no lease. By default
	// such keys are skipped.
	DetachEnded bool
	// OnChange, if set, is called once for each key that differs from its past state. With
	// OnlyMissing, it is called only for missing keys. In a dry run the calls are in key order.
	// Otherwise each call is made once the key has been changed or skipped. If OnChange returns an
	// error, the undo stops.
	OnChange func(Change) error
}

// Validate reports every problem at once.
func (o Options) Validate() error {
	all := []error{model.RangeOptions{Prefix: o.Prefix}.Validate()}
	invalid := func(field, problem string) { all = append(all, &model.InvalidError{Field: field, Problem: problem}) }
	if o.All == (len(o.Prefix) > 0) {
		invalid("prefix", "expected either a prefix or all keys")
	}
	if (o.Revision == 0) == o.Time.IsZero() {
		invalid("revision", "expected either a revision or a time to return to")
	}
	if o.Time.After(time.Now()) {
		invalid("time", "expected a time in the past, found "+formatTime(o.Time))
	}
	return errors.Join(all...)
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// Action is what [Prefix] does with a key that differs from its past state.
type Action string

// The actions that change a key.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
)

// The actions that leave a key as it is.
const (
	// SkipConflict means that the key changed after Prefix had read it.
	SkipConflict Action = "conflict"
	// SkipLeaseEnded means that the key's lease in the past state has since expired or been revoked;
	// see Options.DetachEnded.
	SkipLeaseEnded Action = "lease-ended"
	// SkipLock means that the key represents a holder or waiter of a lock or election. Restoring or
	// deleting the key could block the lock, or give the lock two holders.
	SkipLock Action = "lock"
)

// Change is a key that differs from its past state.
type Change struct {
	Action Action
	Key    []byte
	// Past is the item to restore, or nil if the key did not exist in the past state. Current is the
	// item that Prefix has read from the store, or nil if the key was missing.
	Past, Current *model.Item
}

// Origin identifies where [Prefix] read the past state of the keys from.
type Origin string

// The origins, in the order in which [Prefix] tries them: the store's revision history (only with
// Options.Revision), Options.Archive, and the store's Raft log.
const (
	FromHistory Origin = "history"
	FromArchive Origin = "archive"
	FromLog     Origin = "log"
)

// Result describes what Prefix has done, or would do in a dry run.
type Result struct {
	// Revision is the revision to which the keys are restored. Origin is where the state at that
	// revision was read from.
	Revision model.Revision `json:"revision"`
	Origin   Origin         `json:"origin"`
	// Before is the store's revision when Prefix last read the store before writing. To revert the
	// undo, call Prefix again with this revision and without OnlyMissing.
	Before model.Revision `json:"before"`
	// Keys counts the keys for each action. Unchanged counts the keys that already match their past
	// state. With OnlyMissing, Unchanged counts all existing keys.
	Keys      map[Action]uint64 `json:"keys"`
	Unchanged uint64            `json:"unchanged"`
}

// Prefix restores the keys that begin with a prefix to the values and leases that they had at a
// past revision or time.
//
// Prefix first determines all the changes that are needed, and keeps them in a temporary file. It
// then writes the changes in transactions of at most 4,096 keys and 1 MiB. A larger item is written
// on its own. An undo is therefore atomic only if it fits into one transaction. Changes that need
// no additional space in the store are written first. If another client writes a key after Prefix
// has read it, that key is left alone (SkipConflict). For an item too large for a transaction,
// Prefix detects such a conflict with a separate read just before the write. After an error, the
// result counts the changes that are known to have been made, and the call can be repeated.
//
// A client needs the right to read and write the keys, and the lease right if the keys had leases.
// Reading the past state from the store's Raft log needs the admin right. The errors of Prefix
// include ErrUnavailable, *archive.DamageError, and those of Range, Txn and opts.OnChange.
func Prefix[S Store](ctx context.Context, store S, opts Options) (Result, error) {
	if err := opts.Validate(); err != nil {
		return Result{}, err
	}
	c := clusterOf(store)
	p, err := newPlan(c, &opts)
	if err != nil {
		return Result{}, err
	}
	defer p.close()
	if err := p.fill(ctx); err != nil {
		return Result{}, err
	}
	w := writer{db: c, opts: &opts, result: p.result}
	if opts.DryRun {
		err = p.each(func(change *Change) error { return w.report(change) })
	} else if err = w.apply(ctx, p); err != nil {
		done := w.result.Keys[Create] + w.result.Keys[Update] + w.result.Keys[Delete]
		err = fmt.Errorf("undo: stopped after changing %d keys; repeat it to continue: %w", done, fault.Reason(err))
	}
	return w.result, err
}

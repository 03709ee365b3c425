package undo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrUnavailable means that the requested past state is not in the store's history, the backup
// archive or the store's Raft log. Nothing was written.
var ErrUnavailable = errors.New("undo: that state is not available")

// ErrOverwrite means that the undo would delete or overwrite keys, and that neither Options.Overwrite nor
// Options.OnlyMissing is set. Nothing was written.
var ErrOverwrite = errors.New("undo: refusing to discard later writes")

// ErrFormerStore means that another store had the name at Options.Time, and that Options.FormerStore is not set.
// Nothing was written.
var ErrFormerStore = errors.New("undo: that time selects a former store")

// maxPrefixes limits Options.Prefixes, and so LargeDelete.Parts.
const maxPrefixes = 256

// Options are the settings of the function Prefix. Select the keys by setting exactly one of the
// fields Prefix, Prefixes and All. Select the past state by setting exactly one of Revision and Time.
type Options struct {
	// Prefix selects the keys to restore, and All selects every key.
	Prefix []byte
	All    bool
	// Prefixes selects the keys under any of up to 256 prefixes, which may overlap. That of a table is its name
	// and a slash.
	Prefixes [][]byte
	// Revision is the revision to return to: the last revision before the mistake.
	Revision model.Revision
	// Time is the time to return to. It selects the last revision that the leader had appended to
	// its Raft log by then, according to the leader's clock.
	Time time.Time
	// FormerStore lets Time select, in Archive, a store that had the name then, and was since dropped, replaced
	// or recovered. That store may have been somebody else's. A Revision is always one of the present store.
	FormerStore bool
	// Archive, if set, is a backup archive in which to look for the past state. The store's Raft
	// log is then tried only if the archive lacks that state. The archive is not used if Revision
	// is still in the store's history.
	Archive *archive.Archive
	// ArchiveClusterID is the ID of the cluster that owns Archive. Set it to read the archive of an unrelated
	// cluster, as after a restore from a file. An archive without an ID matches any value.
	ArchiveClusterID string
	// DryRun reports the changes without making them. It also reports those that need Overwrite.
	DryRun bool
	// OnlyMissing limits the undo to recreating the keys that no longer exist. Overwrite lets it also revert
	// changed keys, and delete keys that did not exist at the selected revision or time. With neither, an undo
	// that finds such keys fails with ErrOverwrite.
	OnlyMissing, Overwrite bool
	// DetachEnded restores a key even if its former lease has expired or been revoked. Such a key
	// is restored without a lease. By default it is skipped.
	DetachEnded bool
	// OnChange, if set, is called once for each key that differs from its past state. With
	// OnlyMissing, it is called only for missing keys. In a dry run the calls are in key order. In
	// a real run, each call is made after the key has been changed or skipped. If OnChange returns
	// an error, the undo stops.
	OnChange func(Change) error
}

// Validate checks the options. It returns one error that lists all problems, or nil.
func (o Options) Validate() error {
	all := []error{model.RangeOptions{Prefix: o.Prefix}.Validate()}
	invalid := func(field, problem string) { all = append(all, &model.InvalidError{Field: field, Problem: problem}) }
	switch {
	case o.All == (len(o.Prefix) > 0 || len(o.Prefixes) > 0):
		invalid("prefix", "expected either a prefix or all keys")
	case len(o.Prefix) > 0 && len(o.Prefixes) > 0:
		invalid("prefixes", "expected either Prefix or Prefixes, found both")
	case len(o.Prefixes) > maxPrefixes:
		invalid("prefixes", fmt.Sprintf("expected at most %d, found %d", maxPrefixes, len(o.Prefixes)))
	}
	for _, prefix := range o.Prefixes {
		if len(prefix) == 0 {
			invalid("prefixes", "found an empty prefix, which would select all keys")
		}
		all = append(all, model.RangeOptions{Prefix: prefix}.Validate())
	}
	if o.OnlyMissing && o.Overwrite {
		invalid("overwrite", "expected either to overwrite or to restore only missing keys, found both")
	}
	if o.FormerStore && (o.Time.IsZero() || o.Archive == nil) {
		invalid("former store", "expected a time and an archive to find it in")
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
	// SkipLeaseEnded means that the key was attached to a lease that has since expired or been
	// revoked; see Options.DetachEnded.
	SkipLeaseEnded Action = "lease-ended"
	// SkipLock means that the key represents a holder or waiter of a lock or election. Restoring or
	// deleting the key could block the lock, or give the lock two holders.
	SkipLock Action = "lock"
	// SkipConsumer means that the key is missing from a consumer that the undo leaves alone; see [Prefix].
	SkipConsumer Action = "consumer"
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

// [Prefix] tries the origins in this order. FromHistory is the store's revision history, which is
// tried only if Options.Revision is set. FromArchive is Options.Archive. FromLog is the store's
// Raft log.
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
	// Before is the store's revision when Prefix finished reading the current keys, before it wrote
	// anything. To revert the undo, call Prefix again with this revision and Overwrite.
	Before model.Revision `json:"before"`
	// Keys counts the keys for each action. Unchanged counts the keys that already match their past
	// state. With OnlyMissing, Unchanged counts every selected key that exists, whatever its value.
	Keys      map[Action]uint64 `json:"keys"`
	Unchanged uint64            `json:"unchanged"`
}

// Prefix restores the keys that opts select. The keys get back the values and leases that they had
// at a past revision or time.
//
// Prefix first determines all the changes that are needed, and keeps them in a temporary file. It
// then writes them. If any would delete or overwrite a key, it needs Options.Overwrite. Otherwise it writes
// nothing, and returns ErrOverwrite with the counts of the changes. A table's catalog and indexes are no reason
// for that: without Overwrite they keep their values, and the indexes are marked for rebuilding.
//
// An undo is atomic only if it fits into one transaction of 4,096 keys and 1 MiB.
// A larger one takes smaller steps, so that it does not hold up other clients. An item above 1 MiB
// is written on its own. Changes that need no additional space in the store are written first.
//
// If another client writes a key after Prefix has read it, that key is left alone (SkipConflict).
// The check for such a conflict is atomic with the write. If a value nearly fills a log entry, which
// by default takes more than 4,088 KiB, the check does not fit. Prefix then makes the other
// changes, and fails with model.ErrTooLarge.
//
// Streams are not reverted, so their consumers (package kv/stream) are not either, unless a prefix begins with
// "@consumers/". Without such a prefix, one key of each deleted consumer is reported as SkipConsumer. With
// OnlyMissing, a consumer that exists gets no keys back, because those would be jobs that it has finished.
//
// Prefix marks the indexes of a table (package kv/table) for rebuilding, unless the whole table
// returns to its past state. The table's catalog is merged with its past value rather than replaced
// or deleted. If the prefix selects all rows of a table, its migration records are restored too.
//
// The counter of table.NextID never goes back. If it was deleted, it returns with the highest ID in the store's log
// and in opts.Archive. Without the admin right for the log, that may be only its past value.
//
// After an error, the result counts the changes that are known to have been made. Call Prefix again
// to finish the undo.
//
// A client needs the right to read and write the keys. If the keys had leases, the client also
// needs the "lease" right. Reading the past state from the store's Raft log needs the admin right.
// Prefix can fail with ErrOverwrite, ErrFormerStore, ErrUnavailable or an *archive.DamageError. It also passes on
// errors from opts.OnChange and from the store's Range and Txn methods.
func Prefix[S Store](ctx context.Context, store S, opts Options) (Result, error) {
	if err := opts.Validate(); err != nil {
		return Result{}, err
	}
	return restore(ctx, clusterOf(store), opts)
}

// restore is Prefix with valid options.
func restore(ctx context.Context, c cluster, opts Options) (Result, error) {
	p, err := newPlan(c, &opts)
	if err != nil {
		return Result{}, err
	}
	defer p.close()
	if err := p.fill(ctx); err != nil {
		return Result{}, err
	}
	if err := p.refusal(); err != nil {
		p.result.Keys = p.planned
		return p.result, err
	}
	w := writer{db: c, tables: p.tables, opts: &opts, result: p.result}
	if opts.DryRun {
		err = p.each(func(change *Change) error { return w.report(change) })
		return w.result, err
	}
	err = w.apply(ctx, p)
	if err == nil {
		err = tablecatalog.RaiseCounters(ctx, c, p.counters.needed)
	}
	if err != nil {
		done := w.result.Keys[Create] + w.result.Keys[Update] + w.result.Keys[Delete]
		err = fmt.Errorf("undo: stopped after changing %d keys; repeat it to continue: %w", done, fault.Reason(err))
	}
	return w.result, err
}

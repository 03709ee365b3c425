package undo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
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

// ErrSeveralDeletes means that an undo to a revision or time would bring back the keys of more than one delete, or of
// deletes that can't be traced, and that neither Options.ReviveAll nor Options.Overwrite is set. Result.Deletes lists
// them. Nothing was written.
var ErrSeveralDeletes = errors.New("undo: refusing to revive the keys of several deletes")

// ErrIncomplete means that the undo has skipped keys which would still exist; see Result.Lost. It has made all its
// other changes.
var ErrIncomplete = errors.New("undo: some keys did not come back")

// ErrFormerStore means that another store had the name at Options.Time or at Options.Delete, and that
// Options.FormerStore is not set. Nothing was written.
var ErrFormerStore = errors.New("undo: that time selects a former store")

// maxPrefixes limits Options.Prefixes, and so LargeDelete.Parts.
const maxPrefixes = 256

// Options are the settings of the function Prefix. Set exactly one of Delete, Revision and Time. Select the keys by
// setting one of the fields Prefix, Prefixes, Table and All, which is optional with Delete.
type Options struct {
	// Prefix selects the keys to restore, and All selects every key.
	Prefix []byte
	All    bool
	// Prefixes selects the keys under any of up to 256 prefixes, which may overlap. That of a table is its name
	// and a slash.
	Prefixes [][]byte
	// Table selects the rows of a table, or only those whose keys begin with Fields. Write a field as a decimal
	// number, true or false, an RFC 3339 time or a date, a byte array in hexadecimal, or a string. A field that starts
	// with a double quote is a quoted Go string.
	Table  string
	Fields []string
	// Delete is a LargeDelete.ID. The undo then recreates the keys that this delete removed, with their last values,
	// except those that were written or deleted again since. It changes no key that exists.
	Delete string
	// Revision is the revision to return to: the last revision before the mistake.
	Revision model.Revision
	// Time is the time to return to. It selects the last revision that the leader had appended to
	// its Raft log by then, according to the leader's clock.
	Time time.Time
	// FormerStore lets Time or Delete select, in Archive, a store that had the name then, and was since dropped, replaced
	// or recovered. That store may have been somebody else's. A Revision is always one of the present store.
	FormerStore bool
	// Archive, if set, is a backup archive in which to look for the past state. The store's Raft
	// log is then tried only if the archive lacks that state. The archive is not used if the store
	// still has all that is needed.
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
	// ReviveAll lets an undo to a revision or time recreate the keys of several deletes, including those that were
	// deleted on purpose. Overwrite implies it.
	ReviveAll bool
	// DetachEnded restores the keys that would be skipped as SkipLeaseEnded or SkipDeadlineUnknown. They get no
	// lease, and so never expire.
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
	case o.Table != "" && (o.All || len(o.Prefix) > 0 || len(o.Prefixes) > 0):
		invalid("table", "expected either a table or a prefix, found both")
	case o.Table != "":
		if err := tablecatalog.CheckTableName(o.Table); err != nil {
			invalid("table", err.Error())
		}
	case len(o.Fields) > 0:
		invalid("fields", "expected a table, found none")
	case o.Delete != "" && !o.selects():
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
	if o.FormerStore && ((o.Time.IsZero() && o.Delete == "") || o.Archive == nil) {
		invalid("former store", "expected a delete or a time and an archive to find it in")
	}
	switch _, err := parseDeleteID(o.Delete); {
	case o.Delete == "":
		if (o.Revision == 0) == o.Time.IsZero() {
			invalid("revision", "expected a delete, or either a revision or a time to return to")
		}
	case err != nil:
		invalid("delete", err.Error())
	case o.Revision != 0, !o.Time.IsZero():
		invalid("delete", "expected either a delete or a point to return to, found both")
	case o.Overwrite, o.ReviveAll:
		invalid("delete", "it brings back only its own keys, so it can't overwrite or revive others")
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

func (a Action) writes() bool { return a == Create || a == Update || a == Delete }

// The actions that leave a key as it is.
const (
	// SkipConflict means that the key changed after Prefix had read it.
	SkipConflict Action = "conflict"
	// SkipLeaseEnded means that the key would be gone by now anyway, with its TTL or its lease.
	SkipLeaseEnded Action = "lease-ended"
	// SkipDeadlineUnknown means that the key's lease has ended, and that no log shows whether it had expired or was
	// revoked. The key counts as lost.
	SkipDeadlineUnknown Action = "deadline-unknown"
	// SkipDuplicate means that another row now has one of the row's values in a unique index. The row counts as lost.
	SkipDuplicate Action = "duplicate"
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
	// Keys counts the keys for each action; a row that returns with its index entries counts once. Unchanged counts
	// the keys that already match their past state. With OnlyMissing or Delete, it counts every selected key that exists.
	Keys      map[Action]uint64 `json:"keys"`
	Unchanged uint64            `json:"unchanged"`
	// Lost counts the skipped keys that would still exist. Unless it is 0, a real run fails with ErrIncomplete.
	Lost uint64 `json:"lost,omitzero"`
	// Deletes is set if the undo needs Options.ReviveAll, also in a dry run. It has the oldest 100 deletes, without
	// Parts, and counts only the keys that the undo would create. One without an ID stands for all unknown deletes.
	Deletes []LargeDelete `json:"-"`
	// Gap reports that some changes since Revision are in no history, log or archive. If one of the keys was
	// written and deleted again in that time, it comes back all the same.
	Gap bool `json:"gap,omitzero"`
}

// Prefix takes back one delete, or restores the keys that opts select to a past revision or time. The keys get back
// their values and leases. If a lease was revoked before its deadline, as that of a deleted row is, a new one takes
// its place and ends at that deadline.
//
// An undo to a revision or time fails with ErrSeveralDeletes if it would recreate the keys of more than one delete,
// as [Deletes] groups them. To find out, it may replay the store's log. Without the admin right, it has only the
// history, in which neither a series nor the batches of a bulk delete are one delete.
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
// A row of a table (package kv/table) returns together with its index entries, so the indexes stay valid. That is
// not possible if the table was dropped or has built an index since, nor with Overwrite and a prefix. Prefix then
// marks the indexes for rebuilding, unless the whole table returns to its past state.
// The table's catalog is merged with its past value rather than replaced
// or deleted.
//
// A row returns with the migrations that it had had, and gets the others when it is read. With Overwrite and all rows
// of a table, the later migrations are then forgotten, unless another client has written or migrated a row meanwhile.
//
// The counter of table.NextID never goes back. If it was deleted, it returns with the highest ID in the store's log
// and in opts.Archive. Without the admin right for the log, that may be only its past value.
//
// After an error, the result counts the changes that are known to have been made. Call Prefix again
// to finish the undo.
//
// A client needs the right to read and write the keys. If the keys had leases, the client also
// needs the "lease" right. Reading the past state from the store's Raft log needs the admin right.
// Prefix can fail with ErrOverwrite, ErrSeveralDeletes, ErrIncomplete, ErrFormerStore, ErrUnavailable or an
// *archive.DamageError. It also passes on errors from opts.OnChange and from the store's Range and Txn methods.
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
	if err := p.findSeveral(ctx); err != nil {
		return Result{}, err
	}
	p.result.Gap = p.trace != nil && p.trace.gap
	if err := p.refusal(); err != nil {
		p.result.Keys = p.planned
		return p.result, err
	}
	w := writer{db: c, tables: p.tables, opts: &opts, result: p.result}
	if opts.DryRun {
		err = p.each(w.report)
		return w.result, err
	}
	err = w.apply(ctx, p)
	if err == nil {
		err = tablecatalog.RaiseCounters(ctx, c, p.counters.needed)
	}
	if err != nil {
		done := w.result.Keys[Create] + w.result.Keys[Update] + w.result.Keys[Delete]
		err = fmt.Errorf("undo: stopped after changing %d keys; repeat it to continue: %w", done, fault.Reason(err))
	} else if w.result.Lost > 0 {
		err = fmt.Errorf("%w: skipped %d that would still exist (%s)", ErrIncomplete, w.result.Lost, lossesOf(w.result))
	}
	return w.result, err
}

// lossesOf names the causes of Result.Lost.
func lossesOf(r Result) string {
	var causes []string
	for action, cause := range map[Action]string{
		SkipDuplicate:       "another row has a unique value; change that row, and repeat the undo",
		SkipDeadlineUnknown: "no log shows a lease's deadline; name an archive, or detach ended leases",
		SkipConsumer:        "a consumer was deleted; stop its workers, and overwrite its prefix under @consumers/",
	} {
		if r.Keys[action] > 0 {
			causes = append(causes, fmt.Sprintf("%s: %s", action, cause))
		}
	}
	slices.Sort(causes)
	return strings.Join(causes, ". ")
}

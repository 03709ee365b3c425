package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Store is a *kv.Store or a *client.Client.
type Store interface {
	model.DB
	LeaseGranter
	// LeaseStatus returns a lease with its keys.
	LeaseStatus(ctx context.Context, id model.LeaseID) (model.LeaseStatus, error)
	// RaiseRevision raises the revision to the clock's floor, and at least to atLeast.
	RaiseRevision(ctx context.Context, atLeast model.Revision) (model.Revision, error)
}

// Options are the settings of a restore.
type Options struct {
	// Name is what errors call the backup.
	Name string
	// Timeout bounds each transaction. With 0, only ctx does.
	Timeout time.Duration
	// Overwrite allows a store that is not empty. Existing keys get the backup's values.
	Overwrite bool
	// SkipChecksum accepts a file that does not match its checksum.
	SkipChecksum bool
	// MinRevision is the lowest revision that the store may have when the first key is written.
	MinRevision model.Revision
	// AllowLowerRevision turns ErrLowerRevision into a warning.
	AllowLowerRevision bool
	// Refused reports whether an error means that the caller may not do something, or that the
	// cluster does not support it. Required.
	Refused func(error) bool
	// Access is where the users, roles, tokens and quotas of the backup are restored. If it is nil,
	// they are skipped.
	Access AccessStore
	// Remote is set if the store and Access are a client. It needs a Login if the restore enables authentication.
	Remote bool
	// Unprotected, if not nil, is the error for a backup that enables authentication, which would have no effect here.
	Unprotected error
	// Progress, if not nil, is called repeatedly with the number of keys restored so far.
	Progress func(keys uint64)
}

// ErrNotEmpty means that the store has keys, and Overwrite is not set.
var ErrNotEmpty = errors.New("kv: the store is not empty, and Overwrite is not set")

// ErrLowerRevision means that the store's revision can't be raised above that of the original store.
var ErrLowerRevision = errors.New("revisions and fencing tokens could go back")

// errUncertain matches the error of any write whose outcome is unknown, from any package.
var errUncertain = fault.New(fault.Uncertain, "backup: the outcome of the write is unknown")

// Restored is the result of a restore.
type Restored struct {
	Keys   uint64
	Leases int
	// Records is the number of users, roles, tokens and quotas.
	Records int
	// StreamsOmitted and WithoutMajority are those of Extras.
	StreamsOmitted, WithoutMajority bool
	// ParkedOmitted is the number of messages that workers had parked, and whose streams the store lacks.
	ParkedOmitted uint64
	// RaiseRefused and LeasesRefused are the errors for which Options.Refused held.
	RaiseRefused, LeasesRefused error
	// ClockBehind means that the cluster's clock is not set, or is not ahead of the backup's revision.
	// The revision was then raised above the backup's, but perhaps not above the lost cluster's.
	ClockBehind bool
	// Credentials names the users and tokens that the store lacked, and that may have been revoked on purpose.
	Credentials []string
	// Unreplaced names the store's tokens that may be passwords of an older release, which the backup has replaced.
	Unreplaced []string
	// UnknownTTLs is the number of keys that had a lease whose TTL is not in the file.
	UnknownTTLs uint64
	// MixedTables keep a migration that the backup lacks, because rows that were not replaced have had it.
	MixedTables []string
}

// Warnings returns what the operator has to know about a restore that succeeded, other than
// StreamsOmitted.
func (r *Restored) Warnings() (all []string) {
	const maxListed = 20
	const permanent = "were restored without their leases and never expire, except that locks and elections were omitted"
	if r.WithoutMajority {
		all = append(all, "the backup was taken from one node without a majority, so it may lack acknowledged writes")
	}
	if r.ParkedOmitted > 0 {
		all = append(all, fmt.Sprintf("%d delayed, waiting, retrying or dead messages of workers were not restored, "+
			"because the store lacks their streams; to keep them, restore an archive instead", r.ParkedOmitted))
	}
	if r.RaiseRefused != nil {
		all = append(all, fmt.Sprintf("the revision was not raised, so revisions and fencing tokens may have gone back; "+
			"restart all clients that remember one: %v", fault.Reason(r.RaiseRefused)))
	}
	if r.ClockBehind {
		all = append(all, "the cluster's clock is not set or is behind the backup's revision, so revisions and "+
			"fencing tokens may have gone back; repeat the restore with a minimum revision above all that "+
			"clients have seen, or restart those clients")
	}
	if n := len(r.Credentials); n > 0 {
		all = append(all, fmt.Sprintf("%d users and tokens of the backup are valid again, including %q; "+
			"remove those that were revoked or replaced since", n, r.Credentials[:min(n, maxListed)]))
	}
	if n := len(r.Unreplaced); n > 0 {
		all = append(all, fmt.Sprintf("%d tokens of restored users are not in the backup and stay valid, including %q; "+
			"revoke any that an older release has stored for a password", n, r.Unreplaced[:min(n, maxListed)]))
	}
	if r.LeasesRefused != nil {
		all = append(all, fmt.Sprintf("keys %s: %v", permanent, fault.Reason(r.LeasesRefused)))
	}
	if r.UnknownTTLs > 0 {
		all = append(all, fmt.Sprintf("the backup has no TTLs, so %d keys %s", r.UnknownTTLs, permanent))
	}
	for _, name := range r.MixedTables {
		all = append(all, fmt.Sprintf("table %s has newer rows, so it keeps a migration that the backup lacks; "+
			"the restored rows get it when they are read", name))
	}
	return all
}

// Restore checks the whole backup, raises the store's revision, and then writes the users, the leases
// and the keys.
func Restore(ctx context.Context, store Store, in io.Reader, opts Options) (Restored, error) {
	s, err := newSource(in, opts.Name)
	if err != nil {
		return Restored{}, err
	}
	defer s.close()
	if !opts.Overwrite {
		if err := checkEmpty(ctx, store); err != nil {
			return Restored{}, err
		}
	}
	r := restore{store: store, opts: opts}
	r.tables = tablecatalog.NewGuard(store, opts.Timeout, opts.Refused)
	s.onChecked = r.tables.Survey
	err = r.from(ctx, s)
	return r.result, err
}

const (
	// restoreBytes and restoreItems limit a transaction of a restore, unless a single item is larger.
	restoreBytes = 1 << 20
	restoreItems = 1024
)

// restore is the state of a running restore.
type restore struct {
	store  Store
	opts   Options
	keeper *LeaseKeeper
	// tables writes the keys.
	tables *tablecatalog.Guard
	// next are the operations of the next transaction, and bytes the size of their keys and values.
	next  []model.Op
	bytes int
	// first is the number of the item that was put before all others, 0 for none.
	first uint64
	// access are the users, roles, tokens and quotas as they will be.
	access *access.State
	// enablesAuth is set if authentication is enabled in the backup, and not yet in the store.
	enablesAuth bool
	// loginName is the name of the record of the restore's Login, if it has one.
	loginName string
	// lost are the consumers to restore. It is nil for an export of only consumers, which is restored whole.
	lost consumerkeys.Lost
	// omitted is the number of items that are not restored.
	omitted uint64
	// carried is the number of items that tables writes with others, or at the end.
	carried uint64
	result  Restored
}

// from checks the backup and then restores it.
func (r *restore) from(ctx context.Context, s *source) error {
	all, err := s.check(ctx, &r.opts)
	if err == nil {
		all.access, err = r.checkAccess(ctx, all.access)
	}
	if err == nil {
		err = r.findLostConsumers(ctx, &all)
	}
	if err == nil {
		err = r.tables.CheckSource(ctx, all.isExport())
	}
	if err == nil {
		err = r.raise(ctx, &all)
	}
	if err == nil {
		err = r.restartLeading(ctx)
	}
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	r.result.StreamsOmitted, r.result.WithoutMajority = all.streamsOmitted, all.withoutMajority
	if all.leases == nil {
		r.result.UnknownTTLs = all.leased
	}
	r.keeper = NewLeaseKeeper(reviver{r.store, all.owners, r.opts.Refused})
	tooLarge := false
	putKeys := func(ctx context.Context) error {
		if err := r.putLargest(ctx, &all.largest); err != nil {
			tooLarge = errors.Is(err, model.ErrTooLarge)
			return err
		}
		if err := r.putOthers(ctx, s, &all); err != nil {
			return err
		}
		return r.finishTables(ctx, &all)
	}
	err = r.withAccess(ctx, all.access, func() error {
		return r.restartLeadingAfter(ctx, r.withLeases(ctx, all.leases, putKeys))
	})
	if tooLarge {
		err = fmt.Errorf("%s: %w", s.name, all.largest.fault("%w", err))
	}
	if err != nil && r.enablesAuth && r.result.Records > 0 {
		return fmt.Errorf("%d keys were restored, and repeating the restore may need an administrator of the backup: %w",
			r.result.Keys, fault.Reason(err))
	}
	if tooLarge {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	if err != nil {
		return fmt.Errorf("%d keys were restored, and then: %w", r.result.Keys, fault.Reason(err))
	}
	return nil
}

// firstClockRevision is the year 2000 in microseconds. A clock that has been set raises to at least it.
const firstClockRevision = 946_684_800_000_000

// raise raises the store's revision above all that the original store can have reached. That ends
// all watches and compacts the history, so it is skipped when a range that was exported from the
// store's own past is written back.
func (r *restore) raise(ctx context.Context, all *survey) error {
	if r.opts.Overwrite && all.isExport() && r.opts.MinRevision == 0 {
		there, err := r.store.Range(ctx, model.RangeOptions{Limit: 1, KeysOnly: true})
		if err != nil && r.opts.Refused(err) { // The caller may have rights on the file's keys only.
			return nil
		}
		if err != nil || model.Revision(all.revision) <= there.Revision {
			return err
		}
	}
	strict := !all.isExport() && !r.opts.AllowLowerRevision && r.opts.MinRevision == 0
	var raised model.Revision
	next := model.Revision(all.revision) + 1
	minimum := max(next, r.opts.MinRevision)
	if strict {
		minimum = 0 // Only the clock shows how far the original store can have advanced since the backup.
	}
	err := r.step(ctx, func(ctx context.Context) error {
		return once.RetryUncertain(ctx, func() (err error) {
			raised, err = r.store.RaiseRevision(ctx, minimum)
			return err
		})
	})
	r.result.ClockBehind = err == nil && r.opts.MinRevision == 0 && (raised <= minimum || raised < firstClockRevision)
	if err != nil && r.opts.Refused(err) && r.opts.MinRevision == 0 {
		r.result.RaiseRefused, err = err, nil
	}
	if err != nil {
		return fmt.Errorf("raising the revision: %w", fault.Reason(err))
	}
	switch {
	case strict && r.result.RaiseRefused != nil:
		return r.checkReached(ctx, model.Revision(all.revision))
	case strict && raised < next:
		return fmt.Errorf("%w: the cluster's clock is behind the backup's revision %d; "+
			"set the clock, or give a minimum revision above all that clients have seen", ErrLowerRevision, all.revision)
	}
	return nil
}

// checkReached accepts a store whose revision can't be raised only if it has reached the backup's, as the
// original store has.
func (r *restore) checkReached(ctx context.Context, revision model.Revision) error {
	there, err := r.store.Range(ctx, model.RangeOptions{Limit: 1, KeysOnly: true})
	if (err != nil && !r.opts.Refused(err)) || there.Revision >= revision {
		return err
	}
	return fmt.Errorf("%w: raising the revision needs admin rights, and all members running and upgraded: %w",
		ErrLowerRevision, fault.Reason(r.result.RaiseRefused))
}

// step calls do within Options.Timeout.
func (r *restore) step(ctx context.Context, do func(context.Context) error) error {
	if r.opts.Timeout > 0 {
		limited, cancel := context.WithTimeout(ctx, r.opts.Timeout)
		defer cancel()
		ctx = limited
	}
	return do(ctx)
}

// putOthers puts all items but the first, which are read again.
func (r *restore) putOthers(ctx context.Context, s *source, all *survey) error {
	var held waiters
	var again parsedExtras
	err := s.read(func(item readItem) error {
		if item.number == r.first || consumerkeys.IsRecord(item.key) || held.take(&item) {
			return nil
		}
		return r.add(ctx, &item)
	}, &again)
	for i := 0; i < len(all.consumers) && err == nil; i++ {
		err = r.add(ctx, &all.consumers[i])
	}
	if err == nil {
		err = r.putWaiters(ctx, &held)
	}
	if err == nil {
		err = r.flush(ctx)
	}
	if err == nil && (r.result.Keys+r.omitted+r.carried != all.items || again.checksums != all.checksums) {
		err = fmt.Errorf("%s has changed meanwhile: it had %d keys when it was checked", s.name, all.items)
	}
	return err
}

// finishTables makes the migration records and the indexes' states match the restored rows.
func (r *restore) finishTables(ctx context.Context, all *survey) (err error) {
	if r.result.MixedTables, err = r.tables.RestoreMigrations(ctx, all.isExport()); err != nil {
		return err
	}
	r.result.Keys += r.carried
	if all.isExport() || all.checksums.check() != nil { // The file's own indexes may not match its rows.
		return nil
	}
	return r.tables.Unmark(ctx, nil)
}

// alwaysFitsBytes is the size of an item that fits even into a group with the smallest segments.
const alwaysFitsBytes = 8 << 10

// putLargest writes the largest item first, so that nothing has been written if the group rejects it.
func (r *restore) putLargest(ctx context.Context, item *readItem) error {
	if item.size() <= alwaysFitsBytes {
		return nil
	}
	r.first = item.number
	if err := r.add(ctx, item); err != nil {
		return err
	}
	return r.flush(ctx)
}

// add queues an item, and first writes the queued ones if there are enough of them.
func (r *restore) add(ctx context.Context, item *readItem) error {
	if r.omitsConsumerKey(item) || r.omitsLock(item) {
		r.omitted++
		return nil
	}
	if r.tables.Carries(item.key) {
		r.carried++
		return nil
	}
	op, size := model.Put(item.key, item.value), item.size()
	if item.lease != 0 && r.keeper.Has(item.lease) {
		op.Lease = item.lease
	}
	r.tables.Expect(model.Item{Key: op.Key, Value: op.Value, Lease: op.Lease})
	if len(r.next) == restoreItems || r.bytes+size > restoreBytes {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	r.next, r.bytes = append(r.next, op), r.bytes+size
	return nil
}

// flush writes the queued items.
func (r *restore) flush(ctx context.Context) error {
	if err := r.step(ctx, func(ctx context.Context) error { return r.put(ctx, r.next) }); err != nil {
		return err
	}
	r.next, r.bytes = nil, 0
	if r.opts.Progress != nil {
		r.opts.Progress(r.result.Keys)
	}
	return nil
}

// put executes operations in one transaction, or in several if the group's segments are too small
// for one. A transaction whose outcome is unknown is retried, which is safe.
func (r *restore) put(ctx context.Context, ops []model.Op) error {
	if len(ops) == 0 {
		return nil
	}
	err := once.RetryUncertain(ctx, func() error { return r.try(ctx, ops) })
	if errors.Is(err, model.ErrTooLarge) {
		if half := len(ops) / 2; half > 0 {
			if err := r.put(ctx, ops[:half]); err != nil {
				return err
			}
			return r.put(ctx, ops[half:])
		}
		err = once.RetryUncertain(ctx, func() error { return r.putAlone(ctx, &ops[0]) })
	}
	if err == nil {
		r.result.Keys += uint64(len(ops))
	}
	return err
}

var errWrittenMeanwhile = errors.New("another client is writing to the store: " +
	"some keys of the backup now have other values, and were not overwritten")

// try makes one attempt to execute operations in one transaction. Another client may be writing to
// the store meanwhile. So without Overwrite, all keys must be missing or, after an attempt of
// unknown outcome, already have their new values.
func (r *restore) try(ctx context.Context, ops []model.Op) error {
	if r.opts.Overwrite {
		_, err := r.tables.Txn(ctx, nil, ops)
		return err
	}
	missing, there := make([]model.Compare, len(ops)), make([]model.Compare, len(ops))
	for i := range ops {
		missing[i], there[i] = model.Version(ops[i].Key).Equals(0), model.Value(ops[i].Key).Equals(ops[i].Value)
	}
	if done, err := r.tables.Txn(ctx, missing, ops); err != nil || done {
		return err
	}
	if done, err := r.tables.Txn(ctx, there, nil); err != nil || done {
		return err
	}
	return errWrittenMeanwhile
}

// putAlone writes an item that is too large to share a transaction even with a comparison. Another
// client may therefore write the key between the check and the put.
func (r *restore) putAlone(ctx context.Context, op *model.Op) error {
	if !r.opts.Overwrite {
		item, err := r.store.Get(ctx, op.Key)
		switch {
		case err == nil && bytes.Equal(item.Value, op.Value):
			return nil
		case err == nil:
			return errWrittenMeanwhile
		case !errors.Is(err, model.ErrNotFound):
			return err
		}
	}
	return r.tables.Put(ctx, *op)
}

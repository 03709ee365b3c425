package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// txnBytes bounds a transaction of several keys. It exceeds etcd's limit for a request.
	txnBytes = 2 << 20
	// defaultRequestBytes is the etcd port's default limit, and requestOverhead allows for the rest of a request.
	defaultRequestBytes = 1536 << 10
	requestOverhead     = 1 << 10
	// sessionTTL is how long the store may be unreachable.
	sessionTTL = 10 * time.Minute
	// closeTimeout bounds the last copy of the leases, and then their renewal and the end of the session.
	closeTimeout = 10 * time.Second
)

var errUncertain = fault.New(fault.Uncertain, "importer: the outcome of the write is unknown")

// writer writes to the store in a session, so that a write which is repeated happens once.
type writer struct {
	opts    Options
	session *coord.Session
	store   Store
	leases  *backup.LeaseKeeper
	// raised is set if the store has raised its revision, and so also accepts model.NextRevision.
	raised bool
	batch  batch
	// follows is set by Follow, which runs for so long that clients may move to the store meanwhile.
	// written is then the store's revision after the last write of the import.
	follows bool
	written model.Revision
	// accounts returns the users and roles to copy at the end. Follow sets it once all keys are copied.
	accounts func() accounts
	// login is set if the import enables authentication in access. loggedIn is when it was last renewed.
	login    *backup.Login
	access   *accessStore
	loggedIn time.Time
	// rootToken is Users.Token, and rootAdded is accounts.rootAdded.
	rootToken string
	rootAdded bool
	// largest is the size of the largest key and value so far, and warnedOf that of the last warning about one.
	largest, warnedOf int
}

// withWriter runs do, and keeps the leases that it grants alive meanwhile. If do has set accounts,
// and succeeds or is interrupted, it then copies those.
func withWriter(ctx context.Context, store Store, opts Options, do func(context.Context, *writer) error) error {
	session, err := coord.NewSession(ctx, store, coord.SessionOptions{TTL: sessionTTL})
	if err != nil {
		return err
	}
	w := &writer{opts: opts, session: session, store: store, leases: backup.NewLeaseKeeper(ownerless{store})}
	err = runUntilFirstReturns(ctx, w.leases.Run, func(ctx context.Context) error { return do(ctx, w) })
	interrupted := err != nil && ctx.Err() != nil
	if interrupted {
		err = ctx.Err()
	}
	finished := w.accounts != nil && (err == nil || interrupted)
	var users accounts
	if finished {
		users = w.accounts() // may take a while, so before the last renewal
	}

	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	if err == nil || errors.Is(err, context.Canceled) {
		// The owners of the leases get a full TTL to switch to the store, and no expiry goes unnoticed.
		if failed := w.leases.RenewAll(closing); failed != nil {
			err, finished = failed, false
		}
	}
	_ = session.Close(closing) // otherwise it expires
	if finished {
		err = cmp.Or(w.copyUsers(ctx, users), err)
	}
	if w.login != nil {
		w.login.End(ctx, w.access.change)
	}
	w.warnOfSize()
	return err
}

// runUntilFirstReturns runs tasks concurrently until one returns, stops the others, and returns its error.
func runUntilFirstReturns(ctx context.Context, tasks ...func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	results := make(chan error, len(tasks))
	for _, task := range tasks {
		running.Go(func() { results <- fault.Call(func() error { return task(ctx) }) })
	}
	return <-results
}

// copy makes the store hold the leases, accounts and keys of the content, in that order.
func (w *writer) copy(ctx context.Context, c *content) error {
	if err := w.checkNotOpenUnnoticed(ctx, c.accounts); err != nil {
		return err
	}
	if err := w.checkEarlierImport(ctx); err != nil {
		return err
	}
	if err := w.clear(ctx); err != nil {
		return err
	}
	if err := w.raise(ctx, c.revision); err != nil {
		return err
	}
	if w.follows {
		if err := w.checkStillEmpty(ctx); err != nil {
			return err
		}
	}
	if err := w.leases.GrantAll(ctx, c.leases); err != nil {
		return err
	}
	w.warnOfOwner(ctx)
	if err := w.copyUsers(ctx, c.accounts); err != nil {
		return fmt.Errorf("no key was copied, because %w", err)
	}
	written := 0
	err := c.revisions(func(ops []model.Op) error {
		if err := w.add(ctx, ops); err != nil {
			return err
		}
		if len(w.batch.revisions) == 1 && written > 0 { // the previous batch was written
			w.progress(float64(written) / float64(c.history.count))
		}
		written += len(ops)
		return nil
	})
	if err == nil {
		err = w.flush(ctx)
	}
	if err == nil && w.follows && written == 0 {
		err = w.commit(ctx, nil) // only the mark
	}
	if err == nil {
		w.progress(1)
	}
	return err
}

// warnOfSize warns if etcd's clients need a higher limit to write a value again than they were last told.
func (w *writer) warnOfSize() {
	if needed := w.largest + requestOverhead; needed > defaultRequestBytes && w.largest > w.warnedOf {
		w.warnedOf = w.largest
		w.warn(fmt.Errorf("the largest key and value have %d bytes, which etcd's clients can write again only if all "+
			"nodes have --etcd-max-request-bytes %d or more; the default limit is %d",
			w.largest, min(needed, kvlimit.MaxValueBytes), defaultRequestBytes))
	}
}

func (w *writer) progress(done float64) {
	if w.opts.Progress != nil {
		w.opts.Progress(done)
	}
}

func (w *writer) warn(err error) {
	if w.opts.Warn == nil {
		slog.Warn(err.Error())
	} else {
		w.opts.Warn(err)
	}
}

// raiser is a Store that can raise its revision. The released interface can't gain the method.
type raiser interface {
	RaiseRevision(ctx context.Context, minimum model.Revision) (model.Revision, error)
}

// raise raises the store's revision above etcd's, or warns that it can't.
func (w *writer) raise(ctx context.Context, above int64) error {
	err := fmt.Errorf("%T has no method RaiseRevision: %w", w.store, model.ErrUnsupported)
	if store, ok := w.store.(raiser); ok {
		for again := true; again; again = errors.Is(err, errUncertain) && clock.Sleep(ctx, retryPause) == nil {
			_, err = store.RaiseRevision(ctx, model.Revision(above)+1)
		}
	}
	w.raised = err == nil
	if !errors.Is(err, model.ErrUnsupported) && !errors.Is(err, fault.ErrPermanent) {
		return err
	}
	w.warn(fmt.Errorf("the revision was not raised above etcd's; restart all clients that remember one. "+
		"The import is also slower, because it can't write in batches: %w", fault.Reason(err)))
	return nil
}

// clear deletes all keys. One that stayed would keep its create revision.
func (w *writer) clear(ctx context.Context) error {
	for page, err := range paging.Read(ctx, w.session, model.RangeOptions{KeysOnly: true}, 0) {
		if err != nil {
			return err
		}
		var ops []model.Op
		for _, item := range page.Items {
			if !w.opts.Overwrite && !isMark(item.Key) {
				return ErrNotEmpty
			}
			ops = append(ops, model.Delete(item.Key))
		}
		if err := w.write(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// opsOf returns the operations for the events of one revision.
func opsOf(events []*mvccpb.Event) (ops []model.Op) {
	seen := map[string]bool{} // etcd's nested transactions can change a key twice: the last counts
	for _, e := range slices.Backward(events) {
		switch {
		case seen[string(e.Kv.Key)]:
		case e.Type == mvccpb.Event_DELETE:
			ops = append(ops, model.Delete(e.Kv.Key))
		default:
			ops = append(ops, model.PutWith(e.Kv.Key, e.Kv.Value, model.PutOptions{Lease: model.LeaseID(e.Kv.Lease)}))
		}
		seen[string(e.Kv.Key)] = true
	}
	slices.Reverse(ops)
	return ops
}

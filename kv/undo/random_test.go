package undo

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var firstSeed = flag.Uint64("seed", tier.Seed(), "the first seed of TestAnUndoRestoresThePastState")

var errInjected = errors.New("injected failure")

// unsteady is a store with pages of any size, and optional faults.
type unsteady struct {
	embedded
	random *rand.Rand
	// failIn is the number of the call that fails, or 0.
	failIn int
	// uncertain hides the outcome of some transactions. narrow refuses those of more than two keys.
	uncertain, narrow bool
	// beforeWrite runs before the first transaction.
	beforeWrite func()
}

func (u *unsteady) fails() bool {
	u.failIn--
	return u.failIn == 0
}

func (u *unsteady) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if u.fails() {
		return model.RangeResult{}, errInjected
	}
	opts.Limit = u.random.IntN(5)
	return u.Store.Range(ctx, opts)
}

func (u *unsteady) LeaseStatus(ctx context.Context, id model.LeaseID) (model.LeaseStatus, error) {
	if u.fails() {
		return model.LeaseStatus{}, errInjected
	}
	return u.Store.LeaseStatus(ctx, id)
}

// openLog leaves the deadlines of revoked leases unknown, so their keys are skipped like those of expired ones.
func (u *unsteady) openLog(context.Context) (retainedLog, archive.GroupState, error) {
	return nil, archive.GroupState{}, client.ErrDenied
}

func (u *unsteady) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if u.beforeWrite != nil {
		u.beforeWrite()
		u.beforeWrite = nil
	}
	switch {
	case u.fails():
		return model.TxnResult{}, errInjected
	case u.narrow && len(txn.Success) > 2:
		return model.TxnResult{}, model.ErrTooLarge
	case u.uncertain && u.random.IntN(3) == 0:
		return model.TxnResult{}, kv.ErrUncertain
	}
	result, err := u.Store.Txn(ctx, txn)
	if u.uncertain && u.random.IntN(2) == 0 {
		return model.TxnResult{}, kv.ErrUncertain
	}
	return result, err
}

// entry is what an undo restores of a key. The zero value stands for a missing key.
type entry struct {
	exists bool
	value  string
	lease  model.LeaseID
}

// drill is a store under random writes and undos.
type drill struct {
	t      *testing.T
	store  *kv.Store
	random *rand.Rand
	// oldest is the first of the two leases that are alive.
	oldest model.LeaseID
}

func TestAnUndoRestoresThePastState(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+tier.Pick[uint64](5, 200); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &drill{t, kvtest.New(t, 1).Store(0), rand.New(rand.NewPCG(seed, 0)), 1}
				require.NoError(t, d.store.GrantID(t.Context(), 1, time.Hour))
				require.NoError(t, d.store.GrantID(t.Context(), 2, time.Hour))
				for range 40 {
					d.round()
				}
			})
		})
	}
}

// key returns keys that are often prefixes or direct successors of each other.
func (d *drill) key(length int) []byte {
	key := make([]byte, length)
	for i := range key {
		key[i] = "\x00a\xff"[d.random.IntN(3)]
	}
	return key
}

// change may end a lease, and then puts and deletes some keys.
func (d *drill) change() model.Revision {
	ctx := d.t.Context()
	if d.random.IntN(2) == 0 {
		require.NoError(d.t, d.store.Revoke(ctx, d.oldest))
		d.oldest++
		require.NoError(d.t, d.store.GrantID(ctx, d.oldest+1, time.Hour))
	}
	var ops []model.Op
	written := map[string]bool{}
	for i := range 16 {
		key := d.key(1 + d.random.IntN(3))
		opts := model.PutOptions{Lease: []model.LeaseID{0, 0, d.oldest, d.oldest + 1}[d.random.IntN(4)]}
		switch {
		case written[string(key)]:
		case i%4 == 1:
			ops = append(ops, model.Delete(key))
		default:
			ops = append(ops, model.PutWith(key, d.key(d.random.IntN(2)), opts))
		}
		written[string(key)] = true
	}
	result, err := d.store.Txn(ctx, model.Do(ops...))
	require.NoError(d.t, err)
	return result.Revision
}

func (d *drill) read() (map[string]entry, map[string]model.Revision) {
	all, err := d.store.Range(d.t.Context(), model.RangeOptions{})
	require.NoError(d.t, err)
	state := map[string]entry{}
	revisions := map[string]model.Revision{}
	for _, item := range all.Items {
		state[string(item.Key)] = entry{true, string(item.Value), item.Lease}
		revisions[string(item.Key)] = item.ModRevision
	}
	return state, revisions
}

// expect is the model. It returns the state after an undo, and the actions that lead there.
func (d *drill) expect(opts Options, past, current map[string]entry) (map[string]entry, map[string]Action) {
	state := maps.Clone(current)
	actions := map[string]Action{}
	keys := maps.Clone(past)
	maps.Copy(keys, current)
	for key := range keys {
		want := past[key]
		ended := want.lease != 0 && want.lease < d.oldest
		if ended {
			want.lease = 0
		}
		switch {
		case !strings.HasPrefix(key, string(opts.Prefix)), opts.OnlyMissing && current[key].exists:
		case ended && !opts.DetachEnded:
			actions[key] = SkipLeaseEnded
		case want == current[key]:
		case !want.exists:
			actions[key] = Delete
			delete(state, key)
		case current[key].exists:
			actions[key] = Update
			state[key] = want
		default:
			actions[key] = Create
			state[key] = want
		}
	}
	return state, actions
}

// undo returns the actions that were reported.
func (d *drill) undo(store cluster, opts Options) (map[string]Action, error) {
	actions := map[string]Action{}
	counts := map[Action]uint64{}
	opts.OnChange = func(c Change) error {
		require.NotContains(d.t, actions, string(c.Key))
		actions[string(c.Key)] = c.Action
		if c.Action == SkipDeadlineUnknown {
			actions[string(c.Key)] = SkipLeaseEnded
		}
		counts[c.Action]++
		return nil
	}
	result, err := restore(d.t.Context(), store, opts)
	require.True(d.t, maps.Equal(counts, result.Keys), "reported %v, counted %v", counts, result.Keys)
	if errors.Is(err, ErrIncomplete) {
		require.NotZero(d.t, counts[SkipDeadlineUnknown])
		err = nil
	}
	return actions, err
}

func (d *drill) round() {
	opts := Options{
		Prefix: d.key(d.random.IntN(2)), Revision: d.change(), DryRun: true, ReviveAll: true,
		OnlyMissing: d.random.IntN(4) == 0, DetachEnded: d.random.IntN(2) == 0,
	}
	opts.Overwrite = !opts.OnlyMissing
	past, _ := d.read()
	d.change()
	current, seen := d.read()
	want, planned := d.expect(opts, past, current)
	store := &unsteady{embedded: embedded{d.store}, random: d.random}
	actions, err := d.undo(store, opts)
	require.NoError(d.t, err)
	require.Equal(d.t, planned, actions)

	opts.DryRun = false
	disturbed := false
	switch d.random.IntN(3) {
	case 0:
		store.uncertain = true
	case 1:
		store.narrow = true
		store.failIn = 1 + d.random.IntN(12)
	case 2:
		store.beforeWrite = func() {
			disturbed = true
			d.change()
			want = d.expectYielding(opts, past, seen)
		}
	}
	actions, err = d.undo(store, opts)
	if errors.Is(err, errInjected) { // A repetition does the rest.
		var rest map[string]Action
		rest, err = d.undo(store, opts)
		maps.Copy(actions, rest)
	}
	require.NoError(d.t, err)
	got, _ := d.read()
	require.Equal(d.t, want, got)
	if !disturbed {
		require.Equal(d.t, planned, actions)
	}
}

// expectYielding returns the state after an undo that leaves alone the keys that changed since it saw them.
func (d *drill) expectYielding(opts Options, past map[string]entry, seen map[string]model.Revision) map[string]entry {
	current, revisions := d.read()
	target := maps.Clone(past)
	maps.DeleteFunc(target, func(key string, _ entry) bool { return revisions[key] != seen[key] })
	for key, e := range current {
		if revisions[key] != seen[key] {
			target[key] = e
		}
	}
	state, _ := d.expect(opts, target, current)
	return state
}

package txscope

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrRestart, passed to Tx.Fail, repeats the transaction at a newer revision.
var ErrRestart = errors.New("txn: the transaction restarts at a newer revision")

// ErrContended, returned by the function of an Update, ends it with an error that names the keys on
// which it has conflicted.
var ErrContended = errors.New("other writers keep changing what the transaction reads")

// Steps lets a sequence of functions share a commit, with the results of committing one after the other.
type Steps interface {
	// Begin starts a step.
	Begin()
	// End reports whether the step stays in the transaction, and whether another may follow. A step
	// after the first is undone if it has failed or needs the earlier ones to be committed; repeat it
	// in the next transaction. If the first step is not kept, the transaction must not commit.
	// After a successful CommitEarly, the running step is the first and the last.
	End(failed bool) (kept, more bool)
}

// CommitEarly commits the first n steps while the next one is running, because a read waits for their appends. It
// runs an Update whose function begins with a call of adopt, which moves the steps into that attempt. It is called
// on another goroutine, and returns before Steps.End does.
type CommitEarly func(n int, adopt func(Stepper) error) error

// Stepper divides an attempt of Update into steps.
type Stepper interface {
	// Steps divides the rest of the attempt, which commits to store.
	Steps(store openbatch.Store, commit CommitEarly) Steps
	// SetContext makes Tx.Context follow ctx for the rest of the attempt. The attempt's requests keep the
	// context of Update, so the steps that were kept can commit after ctx has ended.
	SetContext(ctx context.Context)
}

// Reader controls the reads of an attempt.
type Reader interface {
	// Get is Tx.Get.
	Get(key []byte) (model.Item, error)
	// Count is Tx.Count.
	Count(opts model.RangeOptions) (int, error)
	// Range is Tx.Range. It also prefetches the keys that related, unless nil, returns for the upcoming items.
	// related must not use the transaction.
	Range(opts model.RangeOptions, related func(model.Item) [][]byte) iter.Seq2[model.Item, error]
	// Lend is the function of that name, at the attempt's revision. An error other than ErrNoView fails the attempt.
	// It sees no writes and tracks nothing, so it REQUIRES: Attempt.ReadOnly.
	Lend(loan *Loan) error
	// Prefetch is Tx.Prefetch, and also finds out which of the prefixes have no keys.
	Prefetch(keys, prefixes [][]byte)
	// Confirm makes the attempt see all writes that completed before the transaction began, or fails
	// it. Call it before untracked reads on which a commit depends.
	Confirm() error
}

// Buffer has an attempt's writes, and the results of its gets.
type Buffer interface {
	// Wrote reports whether the attempt has written a key.
	Wrote(key []byte) bool
	// Cached returns the value of a key that the attempt has read and not written, if it has kept that.
	// The caller must not modify the value.
	Cached(key []byte) (value []byte, ok bool)
	// AssumeUnleased reports whether a put of key detaches it from no lease. If the attempt can't tell without a read,
	// the result is true, and the commit checks it. Where that check fails, the next attempt has the key in Leased.
	AssumeUnleased(key []byte) bool
	// BeginWrite waits until no other write to a table is in progress, or the context ends. A write consists of
	// several calls, and two that overlap could both pass their checks. Other calls don't wait for it.
	// If the other write has called this one, or waits for one that has, this one runs at once and sets Reentered.
	BeginWrite(table string) error
	// NumberWrite records the number that the write that has just begun has on its goroutine's stack.
	NumberWrite(table string, number uint64)
	// EndWrite must follow a successful BeginWrite. The commit waits for it.
	EndWrite(table string)
	// Lock holds back all other calls until Unlock. It returns the *txn.Tx to use meanwhile, for puts and deletes only.
	Lock() any
	Unlock()
}

// Attempt is what one attempt of a transaction shares with tables and consumers.
type Attempt struct {
	// Context is the one that was passed to Update or Read. Unlike Tx.Context, it does not carry the attempt.
	Context context.Context
	// DB is the transaction's store. ReadOnly is set in Read.
	DB       model.DB
	ReadOnly bool
	// Level is the one that was passed to ReadAt. An attempt after a restart reads linearizably all the same.
	Level model.ReadLevel
	// Restarts counts the earlier attempts that ended with ErrRestart.
	Restarts int
	// Leased has the keys that earlier attempts have wrongly assumed to have no lease. It is never modified.
	Leased map[string]bool
	Buffer Buffer
	// Stepper is nil in Read.
	Stepper Stepper
	Reader  Reader
	// The commit does not check the reads of Untracked, and they count toward no limit. They still see the attempt's
	// revision and its writes.
	Untracked Reader
	// Reentered is set once a table has been written during a callback of another write to it.
	Reentered atomic.Bool

	// Mu guards Metadata, LeaseLost and Tables while the attempt's function runs. Its holder must not block.
	Mu sync.Mutex
	// Metadata lists written keys that only describe other keys, such as a table's catalog. If an
	// enclosing transaction conflicts on these alone, it is retried as usual.
	Metadata [][]byte
	// LeaseLost, if set, is called when the commit has failed with ErrLeaseNotFound. If it returns
	// true, the transaction is retried.
	LeaseLost func() bool
	// Tables is the state that internal/table/source keeps for the attempt.
	Tables any

	// ticket orders the attempts of all Updates by their start.
	ticket uint64
}

type maintenanceKey struct{}

// Maintenance returns a context for transactions that change no user data and may be repeated, such as
// the update of an index. They never count as nested in another transaction, and never read an
// outdated replica.
func Maintenance(ctx context.Context) context.Context {
	return context.WithValue(ctx, maintenanceKey{}, true)
}

// IsMaintenance reports whether ctx comes from Maintenance.
func IsMaintenance(ctx context.Context) bool { return ctx.Value(maintenanceKey{}) != nil }

// ErrLeadershipLost is coord.ErrLeadershipLost.
var ErrLeadershipLost = errors.New("coord: leadership was lost")

type fenceKey struct{}

// WithFence returns a context for which coord.Fence calls fence.
func WithFence(ctx context.Context, fence func() model.Compare) context.Context {
	return context.WithValue(ctx, fenceKey{}, fence)
}

// Fence returns the function that was passed to WithFence, or nil.
func Fence(ctx context.Context) func() model.Compare {
	fence, _ := ctx.Value(fenceKey{}).(func() model.Compare)
	return fence
}

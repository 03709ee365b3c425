package fsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Machine is a deterministic state machine whose state is in memory. Apply and Restore have
// exclusive access to the machine. They never overlap with another method, or with a function
// passed to Replica.Read or Replica.ReadLocal. Snapshot may run at the same time as reads.
//
// If a method panics or returns an error, the replica stops. The exceptions are [ErrRejected] from
// Apply, and failures of the io.Writer or io.Reader that the node passes to the method. The methods
// of Replica then fail with a *kv.FailedError that wraps the cause. The node's other groups keep
// running.
type Machine interface {
	// Apply applies a committed entry. A Machine value receives entries in log order, and never
	// receives the same entry twice. The result can have at most MaxResultBytes bytes.
	// Replica.Propose returns a copy of the result.
	//
	// Apply must depend only on the state and the entry, and not on a clock, random numbers, map
	// iteration order or I/O. Apply must not block, because the group's reads and writes wait for
	// it. Different groups apply concurrently. To refuse an entry, return an error that wraps
	// ErrRejected.
	Apply(entry Entry) (result []byte, err error)
	// Snapshot writes the whole state to w, and must not modify the state. The encoding need not be
	// deterministic, so you can encode a map with gob, for example. w is buffered and streams to
	// disk. If a write to w fails, the snapshot is abandoned and the error that Snapshot returns is
	// ignored.
	//
	// The group applies no entries on this node while Snapshot runs, unless the machine is a Freezer.
	Snapshot(w io.Writer) error
	// Restore reads what Snapshot has written, on this node or another. It is called at most once,
	// on a new machine, before any Apply. If a read from r fails, the machine is discarded.
	Restore(r io.Reader) error
}

// Freezer is a Machine that keeps applying entries while a snapshot is written. Implement Freezer
// if Snapshot is slow, because [Replica.Propose] waits while Snapshot runs.
type Freezer interface {
	Machine
	// Freeze is called in place of Snapshot, while Apply is not running. It must quickly capture
	// the state, for example by copying a map. The returned function must write the captured state
	// in the same format as Snapshot. It can run concurrently with Apply.
	Freeze() (write func(w io.Writer) error)
}

// Entry is a committed log entry, created by [Replica.Propose].
type Entry struct {
	// Index is the entry's index in the log. Indexes increase, but are not always consecutive,
	// because Raft's internal entries take indexes too.
	Index model.Index
	// Time is when the leader appended the entry, in UTC. It is the same on every replica and never
	// goes back. Use it instead of time.Now.
	Time time.Time
	// Body is what was passed to Replica.Propose. The machine may keep the slice.
	Body []byte
}

// MaxResultBytes is the maximum size of a result of Machine.Apply. If Apply returns an error that
// wraps ErrRejected, the error's text is truncated to this size.
const MaxResultBytes = 4 << 20

// ErrRejected lets a [Machine] refuse an entry without stopping the replica. If Machine.Apply
// returns an error that wraps ErrRejected, Replica.Propose returns an error with the same text. The
// error from Propose wraps only ErrRejected, not any other error that Apply wrapped. When Apply
// rejects an entry, it should leave the state unchanged, because nothing is rolled back.
var ErrRejected = errors.New("rejected")

// rejection is an error of Apply that wraps ErrRejected, as the proposer sees it.
type rejection string

func (r rejection) Error() string { return string(r) }
func (r rejection) Unwrap() error { return ErrRejected }

// Replica is a node's replica of a group whose machine has the type M. Its methods are safe for
// concurrent use, and block until they have a result or ctx is done. The errors that they return
// have the same meanings as the errors of kv.Store.
type Replica[M Machine] struct{ group *replica.Group }

// Attach returns the Replica for group, which must have been opened with a factory from [Factory].
// To get the group from a kv.Host, call host.Group(name). Attach fails if group is nil or its
// machine is not an M.
func Attach[M Machine](group *node.Group) (*Replica[M], error) {
	if group == nil {
		return nil, fmt.Errorf("fsm: %w, or it is damaged; Host.Groups lists the groups", model.ErrNoGroup)
	}
	m, ok := group.Machine().(*adapter)
	if !ok {
		return nil, fmt.Errorf("fsm: group %q was not opened with fsm.Factory", group.Name())
	}
	if m.state == nil {
		return nil, group.Fail(m.failed())
	}
	if _, ok := m.state.(M); !ok {
		return nil, fmt.Errorf("fsm: expected a machine of type %v in group %q, found %T",
			reflect.TypeFor[M](), group.Name(), m.state)
	}
	return &Replica[M]{bridge.Group(group)}, nil
}

// Propose commits an entry and returns the result of Machine.Apply. A follower forwards the entry
// to the leader. When Propose succeeds, this replica has applied the entry. Propose does not keep
// body.
//
// If Propose returns kv.ErrUncertain, the entry may have been applied, or may be applied later. An
// error that wraps ErrRejected means that Machine.Apply refused the entry. After any other error
// the proposal has had no effect.
//
// The maximum size of body is min(SegmentSize/4, 16 MiB) - 64 bytes, where SegmentSize is the size
// of the group's log files. A larger body fails with kv.ErrTooLarge.
func (r *Replica[M]) Propose(ctx context.Context, body []byte) ([]byte, error) {
	if limit := r.group.MaxBody(); len(body) > limit {
		problem := fmt.Sprintf("expected at most %d bytes, found %d", limit, len(body))
		return nil, &model.InvalidError{Field: "body", Problem: problem, Err: model.ErrTooLarge}
	}
	receipt, err := r.group.Append(ctx, replica.AppendOptions{Forward: true}, body)
	if err != nil {
		return nil, err
	}
	result, _ := receipt.Result.Data.([]byte)
	switch receipt.Result.Value {
	case outcomeRejected:
		return nil, rejection(result)
	case outcomeTooLarge:
		return nil, fmt.Errorf("%w: entry %d was applied, but its result exceeds fsm.MaxResultBytes",
			node.ErrUncertain, receipt.Index)
	}
	return result, nil
}

// Read calls the function read with the machine, and returns that function's error. Read is
// linearizable on any replica: the machine has applied every proposal that succeeded before Read
// was called. To ensure this, Read needs to reach a majority of the group's voters.
//
// Several reads can run at once, but this replica applies no entries while a read is running. So
// the function read should return quickly, and must not call the Replica's methods. The function
// must not modify the machine. It must not keep references to the machine, or to the machine's maps
// and slices.
func (r *Replica[M]) Read(ctx context.Context, read func(M) error) error {
	if _, err := r.group.Barrier(ctx); err != nil {
		return err
	}
	return r.view(ctx, read)
}

// ReadLocal is like Read, but does not contact other nodes, so the state may be out of date. After
// a restart, ReadLocal waits until the replica has replayed its log, so that the state is not older
// than it was before the restart. After a crash, the replica may need a leader to tell it which
// entries are committed. If the replica needs a leader and knows of none, ReadLocal fails with
// kv.ErrNotReady. A new replica waits until it has caught up; if ctx ends first, the error also
// matches kv.ErrNotReady.
func (r *Replica[M]) ReadLocal(ctx context.Context, read func(M) error) error {
	if err := r.group.WaitReplayed(ctx); err != nil {
		return err
	}
	if err := r.group.WaitApplied(ctx, 0); err != nil && !errors.Is(err, node.ErrNotAdmitted) {
		return err // the replica has stopped or has lost its state
	}
	return r.view(ctx, read)
}

// view calls read with the current machine. An installed snapshot replaces the machine.
func (r *Replica[M]) view(ctx context.Context, read func(M) error) error {
	m := r.group.Machine().(*adapter)
	if err := m.gate.beginRead(ctx); err != nil {
		return err
	}
	defer m.gate.endRead()
	if err := m.failed(); err != nil { // the state may be half changed
		return r.group.Fail(err)
	}
	return read(m.state.(M))
}

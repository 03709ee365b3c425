package inspect

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// MaxWindow is the longest sampling time that one request may ask for.
	MaxWindow = 5 * time.Minute
	// MaxRows bounds the rows of each list in an answer.
	MaxRows = 1000
	// maxWindows is how many windows may be open on a node.
	maxWindows = 4
	// maxCounters is the size of each table of a window.
	maxCounters = 4096
	// maxNameBytes is how much of a key is counted.
	maxNameBytes = 256
)

// Activity counts requests by key and by client while a window is open. The zero value is ready for
// use. It is safe for concurrent use.
type Activity struct {
	open    atomic.Bool
	mu      sync.Mutex
	windows []*window
}

type window struct {
	group         string
	reads, writes traffic
	// request numbers the requests, so that one that names a key twice counts once.
	request uint64
}

type traffic struct {
	requests uint64
	keys     frequent[name]
	clients  frequent[rpc.Client]
}

type name struct {
	text string
	kind rpc.KeyKind
}

// Access is a key, range or stream that a request names.
type Access struct {
	name  name
	write bool
}

// NewAccess returns an access with a copy of the key.
func NewAccess(key []byte, kind rpc.KeyKind, write bool) Access {
	return Access{name{string(key[:min(len(key), maxNameBytes)]), kind}, write}
}

// AppendTxn appends the accesses of a transaction's comparisons and of both branches.
func AppendTxn(all []Access, txn *model.Txn) []Access {
	for i := range txn.Compares {
		c, kind := &txn.Compares[i], rpc.OneKey
		if c.Interval {
			kind = rpc.KeyRange
		} else if c.Target.OnStreams() {
			kind = rpc.OneStream
		}
		all = append(all, NewAccess(c.Key, kind, false))
	}
	for _, ops := range [...][]model.Op{txn.Success, txn.Failure} {
		for i := range ops {
			all = AppendOp(all, &ops[i])
		}
	}
	return all
}

// AppendOp appends the accesses of an operation.
func AppendOp(all []Access, op *model.Op) []Access {
	switch op.Kind {
	case model.OpGet, model.OpPut, model.OpDelete:
		return append(all, NewAccess(op.Key, rpc.OneKey, op.Kind != model.OpGet))
	case model.OpAdd:
		return append(all, NewAccess(op.Key, rpc.OneKey, false), NewAccess(op.Key, rpc.OneKey, true))
	case model.OpRange, model.OpDeleteRange:
		from, _ := op.Range.Bounds()
		return append(all, NewAccess(from, rpc.KeyRange, op.Kind == model.OpDeleteRange))
	case model.OpAppend, model.OpSetRetention, model.OpDeleteStream, model.OpTrimStream:
		return append(all, NewAccess([]byte(op.Stream), rpc.OneStream, true))
	case model.OpTxn:
		return AppendTxn(all, op.Txn)
	}
	return all
}

// Sampling reports whether a window is open. It is one atomic load; call Count only if it is true.
func (a *Activity) Sampling() bool { return a.open.Load() }

// Count counts a request in the open windows of its group.
func (a *Activity) Count(group string, client rpc.Client, write bool, accesses []Access) {
	if host, _, err := net.SplitHostPort(client.Address); err == nil {
		client.Address = host // or a client with many short connections would not show
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.windows {
		if w.group != group {
			continue
		}
		w.request++
		t := w.traffic(write)
		t.requests++
		t.clients.add(client, w.request)
		for _, x := range accesses {
			w.traffic(x.write).keys.add(x.name, w.request)
		}
	}
}

func (w *window) traffic(write bool) *traffic {
	if write {
		return &w.writes
	}
	return &w.reads
}

// Sample counts the requests to a group for a time, or until stop is closed. It fails with ctx's
// error, or with an *rpc.Error if the time is invalid or too many windows are open.
func (a *Activity) Sample(
	ctx context.Context, group string, d time.Duration, stop <-chan struct{},
) (*rpc.BusiestResult, error) {
	if d <= 0 || d > MaxWindow {
		return nil, rpc.BadRequest("duration", "expected more than 0 and at most %v, found %v", MaxWindow, d)
	}
	w, began := &window{group: group}, time.Now()
	if !a.begin(w) {
		return nil, &rpc.Error{Code: rpc.CodeBusy,
			Message: fmt.Sprintf("this node is already counting requests for %d callers; try again later", maxWindows)}
	}
	select {
	case <-time.After(d):
	case <-stop:
	case <-ctx.Done():
	}
	a.end(w)
	return &rpc.BusiestResult{
		Duration: time.Since(began), Reads: w.reads.result(), Writes: w.writes.result(),
	}, ctx.Err()
}

func (a *Activity) begin(w *window) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.windows) == maxWindows {
		return false
	}
	a.windows = append(a.windows, w)
	a.open.Store(true)
	return true
}

func (a *Activity) end(w *window) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.windows = slices.DeleteFunc(a.windows, func(x *window) bool { return x == w })
	a.open.Store(len(a.windows) > 0)
}

func (t *traffic) result() rpc.Traffic {
	out := rpc.Traffic{Requests: t.requests}
	out.KeyError = top(&t.keys, func(n name, count uint64) {
		out.Keys = append(out.Keys, rpc.KeyCount{Name: n.text, Kind: n.kind, Count: count})
	})
	out.ClientError = top(&t.clients, func(c rpc.Client, count uint64) {
		out.Clients = append(out.Clients, rpc.ClientCount{Client: c, Count: count})
	})
	return out
}

// frequent finds the most frequent elements of a stream with the algorithm of Misra and Gries. A
// count is never too high, and too low by at most rounds, which is at most 1/maxCounters of the
// stream's length.
type frequent[T comparable] struct {
	counters map[T]counter
	rounds   uint64
}

type counter struct{ count, request uint64 }

func (f *frequent[T]) add(x T, request uint64) {
	c, found := f.counters[x]
	switch {
	case found && c.request == request:
	case found || len(f.counters) < maxCounters:
		if f.counters == nil {
			f.counters = map[T]counter{}
		}
		f.counters[x] = counter{c.count + 1, request}
	default: // Each step of this loop undoes an earlier addition, so the amortized cost is constant.
		f.rounds++
		for x, c := range f.counters {
			if c.count--; c.count == 0 {
				delete(f.counters, x)
			} else {
				f.counters[x] = c
			}
		}
	}
}

// top visits the MaxRows most frequent elements in descending order. It returns by how much a count
// may be too low, also that of an element that is left out.
//
// If it were a method, every package that uses kv would compile the sort again.
func top[T comparable](f *frequent[T], visit func(T, uint64)) (slack uint64) {
	type row struct {
		x     T
		count uint64
	}
	rows := make([]row, 0, len(f.counters))
	for x, c := range f.counters {
		rows = append(rows, row{x, c.count})
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(b.count, a.count) })
	for i, r := range rows {
		if i == MaxRows {
			return f.rounds + r.count
		}
		visit(r.x, r.count)
	}
	return f.rounds
}

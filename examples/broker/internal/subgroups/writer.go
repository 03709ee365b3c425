package subgroups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	// MaxGroups bounds the stored groups. Consumers create groups only up to MaxAutoGroups, so that
	// they leave room for the operator.
	MaxGroups     = 10_000
	MaxAutoGroups = 8000
	// MaxAtOnce is how many groups fit into one transaction.
	MaxAtOnce = 4096
	// retryInterval is the pause after the store has failed.
	retryInterval = time.Second
)

var (
	// ErrFenced is returned if the Writer's condition does not hold.
	ErrFenced = errors.New("another broker has become master")
	// ErrFull is returned for groups beyond MaxGroups.
	ErrFull = fmt.Errorf("a broker has at most %d subscription groups", MaxGroups)
)

// Writer changes groups for one master. It is safe for concurrent use.
type Writer struct {
	catalog *Catalog
	fence   kv.Compare
	// writing is a lock that is held during each write, so that limits are checked against a
	// current catalog.
	writing chan struct{}
	// wake is signalled when wanted has grown.
	wake chan struct{}

	mu sync.Mutex
	// wanted are the groups that Run has yet to store.
	wanted map[string]struct{}
}

// NewWriter returns a Writer that changes the store only while fence holds.
func NewWriter(c *Catalog, fence kv.Compare) *Writer {
	return &Writer{
		catalog: c, fence: fence, wanted: map[string]struct{}{},
		writing: make(chan struct{}, 1), wake: make(chan struct{}, 1),
	}
}

func (w *Writer) lock(ctx context.Context) error {
	select {
	case w.writing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *Writer) unlock() { <-w.writing }

// Put stores up to MaxAtOnce groups atomically. They are in the catalog when it returns.
func (w *Writer) Put(ctx context.Context, groups ...Group) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	defer w.unlock()
	var puts []kv.Op
	seen, added := map[string]bool{}, 0
	for _, g := range slices.Backward(groups) { // if a name is repeated, the last one wins
		if seen[g.Name] {
			continue
		}
		if _, ok := w.catalog.stored(g.Name); !ok {
			added++
		}
		value, err := json.Marshal(g)
		if err != nil {
			return err
		}
		seen[g.Name], puts = true, append(puts, kv.Put([]byte(KeyPrefix+g.Name), value))
	}
	if added > 0 && w.catalog.size()+added > MaxGroups {
		return ErrFull
	}
	return w.write(ctx, nil, puts)
}

// write applies puts if the fence and the conditions hold, and waits for the catalog.
func (w *Writer) write(ctx context.Context, conditions []kv.Compare, puts []kv.Op) error {
	if len(puts) == 0 {
		return nil
	}
	result, err := w.catalog.store.Txn(ctx, kv.If(append(conditions, w.fence)...).Then(puts...))
	if err != nil {
		return err
	}
	if !result.Succeeded {
		return ErrFenced
	}
	return w.catalog.await(ctx, result.Revision)
}

// Delete removes a group. It succeeds if there is none. A built-in group returns to its defaults.
func (w *Writer) Delete(ctx context.Context, name string) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	defer w.unlock()
	w.unwant(name)
	result, err := w.catalog.store.Txn(ctx, kv.If(w.fence).Then(kv.Delete([]byte(KeyPrefix+name))))
	switch {
	case err != nil:
		return err
	case !result.Succeeded:
		return ErrFenced
	case result.Results[0].Deleted == 0:
		return nil
	}
	return w.catalog.await(ctx, result.Revision)
}

// Want asks Run to create a group with the default settings, unless it exists or MaxAutoGroups is
// reached. It does not block.
func (w *Writer) Want(name string) {
	if _, ok := w.catalog.Find(name); ok {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.catalog.size()+len(w.wanted) < MaxAutoGroups {
		w.wanted[strings.Clone(name)] = struct{}{} // the name is part of a larger request
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// Wanted returns the groups that are about to be created.
func (w *Writer) Wanted() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.wanted))
}

func (w *Writer) unwant(names ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range names {
		delete(w.wanted, name)
	}
}

// Run stores wanted groups until ctx is done.
func (w *Writer) Run(ctx context.Context) {
	for {
		select {
		case <-w.wake:
		case <-ctx.Done():
			return
		}
		for w.Flush(ctx) != nil && ctx.Err() == nil {
			sleep.For(ctx, retryInterval)
		}
	}
}

// Flush stores the wanted groups now.
func (w *Writer) Flush(ctx context.Context) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	defer w.unlock()
	for names := range slices.Chunk(w.Wanted(), MaxAtOnce) {
		var missing []kv.Compare // an operator's write with an uncertain outcome may still arrive
		var puts []kv.Op
		for _, name := range names {
			if _, ok := w.catalog.stored(name); !ok && w.catalog.size()+len(puts) < MaxGroups {
				key := []byte(KeyPrefix + name)
				missing, puts = append(missing, kv.Version(key).Equals(0)), append(puts, kv.Put(key, []byte("{}")))
			}
		}
		if err := w.write(ctx, missing, puts); err != nil {
			return err
		}
		w.unwant(names...)
	}
	return nil
}

package server

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/cursors"
	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	// saveInterval bounds the progress that is lost when a master dies. Consumers receive the
	// messages of that interval again.
	saveInterval = time.Second
	// savedAtOnce is how many numbers go into one transaction. With the longest names they take
	// about a quarter of an entry.
	savedAtOnce = 2048
	// maxUnsaved is how many numbers can be unsaved before commits of further offsets have to wait.
	maxUnsaved = 1 << 16
	// removed is the value that marks a key for deletion from the store.
	removed = math.MinInt64
)

var errReplaced = errors.New("another broker has become master")

// progress holds numbers that change often, such as consumer offsets. They are saved to the store
// every second.
type progress struct {
	store *kv.Store
	// master is the name in the store of the master that owns this progress. Nothing is saved after
	// another master has taken over.
	master string

	// saving is a lock that is held during a write to the store. Without a quorum the write lasts
	// until its context ends, so the lock is a channel, which lets other writers stop waiting.
	saving chan struct{}

	mu sync.Mutex
	// unsaved are the numbers that the store does not have yet.
	unsaved map[string]int64
	// cursors uses the same keys as the offsets. It shares mu, so that no commit overtakes a reset.
	cursors cursors.Table
}

func newProgress(store *kv.Store, master string) *progress {
	return &progress{store: store, master: master, saving: make(chan struct{}, 1), unsaved: map[string]int64{}}
}

// claim records this master in the store, unless a later one is recorded there. The store has its
// own leader, and accepts writes from a broker that no longer leads the log.
func (p *progress) claim(ctx context.Context, address string) error {
	key, me := []byte(masterKey), []byte(p.master)
	putAddress := kv.Put([]byte(masterAddressKey), []byte(p.master+" "+address))
	result, err := p.store.Txn(ctx, kv.If(kv.Value(key).Greater(me)).Else(kv.Put(key, me), putAddress))
	if err == nil && result.Succeeded {
		return errReplaced
	}
	return err
}

// set sets a number.
func (p *progress) set(key string, n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsaved[key] = n
}

// commit is like set, for a key that a client has chosen. If too many numbers are unsaved, it saves
// them first. It ignores an offset that would undo a reset.
func (p *progress) commit(ctx context.Context, key string, n int64) error {
	for !p.trySet(key, n) {
		if err := p.save(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p *progress) trySet(key string, n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.unsaved[key]; !ok && len(p.unsaved) >= maxUnsaved {
		return false
	}
	if p.cursors.Commit(key, n) {
		p.unsaved[key] = n
	}
	return true
}

// pending returns a number that is not saved yet. It may be the constant removed.
func (p *progress) pending(key string) (n int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, ok = p.unsaved[key]
	return n, ok
}

// pendingUnder returns the unsaved numbers whose keys have a prefix.
func (p *progress) pendingUnder(prefix string) map[string]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := map[string]int64{}
	for key, n := range p.unsaved {
		if strings.HasPrefix(key, prefix) {
			found[key] = n
		}
	}
	return found
}

// get returns a number, or kv.ErrNotFound.
func (p *progress) get(ctx context.Context, key string) (int64, error) {
	if n, ok := p.pending(key); ok && n == removed {
		return 0, kv.ErrNotFound
	} else if ok {
		return n, nil
	}
	return savedNumber(ctx, p.store, key, kv.Linearizable)
}

// savedNumber reads a number from the store.
func savedNumber(ctx context.Context, store kv.DB, key string, level kv.ReadLevel) (int64, error) {
	found, err := store.GetWith(ctx, []byte(key), kv.GetOptions{Level: level})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(found.Item.Value), 10, 64)
}

// run saves every second until ctx is done.
func (p *progress) run(ctx context.Context) {
	ticks := time.NewTicker(saveInterval)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		if errors.Is(p.save(ctx), errReplaced) {
			return
		}
	}
}

// save writes the unsaved numbers to the store.
func (p *progress) save(ctx context.Context) error {
	select {
	case p.saving <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-p.saving }()
	p.mu.Lock()
	numbers := maps.Clone(p.unsaved)
	p.mu.Unlock()
	for keys := range slices.Chunk(slices.Collect(maps.Keys(numbers)), savedAtOnce) {
		var puts []kv.Op
		for _, key := range keys {
			if n := numbers[key]; n == removed {
				puts = append(puts, kv.Delete([]byte(key)))
			} else {
				puts = append(puts, kv.Put([]byte(key), strconv.AppendInt(nil, n, 10)))
			}
		}
		if err := p.put(ctx, puts); err != nil {
			return err
		}
		p.forget(keys, numbers)
	}
	return nil
}

func (p *progress) put(ctx context.Context, puts []kv.Op) error {
	result, err := p.store.Txn(ctx, kv.If(kv.Value([]byte(masterKey)).Equals([]byte(p.master))).Then(puts...))
	if err == nil && !result.Succeeded {
		return errReplaced
	}
	return err
}

// forget drops from unsaved the numbers that were saved and have not changed since.
func (p *progress) forget(keys []string, saved map[string]int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, key := range keys {
		if p.unsaved[key] == saved[key] {
			delete(p.unsaved, key)
		}
	}
}

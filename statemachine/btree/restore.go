package btree

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// errNotEmpty: Restore was called on an engine that has been written to.
var errNotEmpty = errors.New("btree: expected an empty engine to restore into")

// Restore loads a snapshot into an empty engine. If loading fails, the engine accepts no more
// writes and exposes none of the snapshot's data.
func (e *Engine) Restore(src statemachine.ChunkSource) error {
	if e.closed.Load() {
		return statemachine.ErrClosed
	}
	if s := e.state.Load(); s.revision != 0 || s.applied != 0 || e.batch != nil || e.broken != nil {
		return errNotEmpty
	}
	if err := e.restore(src); err != nil {
		e.attributes.clear()
		e.broken = fmt.Errorf("btree: restore: %w", err)
		return e.broken
	}
	return nil
}

func (e *Engine) restore(src statemachine.ChunkSource) error {
	r, err := image.NewReader(src)
	if err != nil {
		return err
	}
	head := r.Header()
	r.OnAttribute(func(a statemachine.Attribute) error {
		// Each is added at once, so that Memory counts it while the rest is loaded.
		own := statemachine.Attribute{Key: bytes.Clone(a.Key), Value: append([]byte{}, a.Value...)}
		e.attributes.commit([]statemachine.Attribute{own}, func() {})
		return nil
	})
	l := newLoader(e, head)
	if err := l.read(r); err != nil {
		return err
	}
	// Readers may search the engine's table, and must not find a version before it has its event.
	l.pushEvents()
	l.fillTable()
	now := &state{
		contents: e.contents, applied: head.Applied, revision: head.Revision, events: e.events.tail,
		epoch: &epoch{compacted: head.Compacted},
	}
	e.epochs = append(e.epochs, now.epoch)
	e.state.Store(now)
	return nil
}

// periodBits is the base-2 logarithm of the most periods into which a loader divides a snapshot's history.
const periodBits = 12

// loader collects the versions of a snapshot, which come in key order, for the events and the table.
//
// Its lists refer to versions by number. With pointers, the garbage collector would visit each version several times,
// and out of the order in which they are in memory.
type loader struct {
	engine    *Engine
	compacted statemachine.Revision
	versions  []*version
	// periods has the versions above compacted, in a list for each 1<<shift revisions. Short lists are faster to sort,
	// and that of a single transaction is usually sorted already.
	periods [][]loadedChange
	shift   int
	// shards has the newest version of each key, so that each shard is allocated once and filled in the CPU's cache.
	shards [1 << shardBits][]loadedKey
}

// loadedChange is a version that needs an event. mod and sub are copied from it, so that sorting need not fetch it.
type loadedChange struct {
	number int
	mod    statemachine.Revision
	sub    uint32
	// replaces is set if the version with the preceding number has the same key.
	replaces bool
}

type loadedKey struct {
	number int
	hash   uint64
}

func newLoader(e *Engine, head image.Header) *loader {
	history := uint64(head.Revision - head.Compacted)
	shift := max(bits.Len64(history)-periodBits, 0)
	return &loader{engine: e, compacted: head.Compacted, shift: shift, periods: make([][]loadedChange, history>>shift+1)}
}

// read reads a snapshot to its end. The reader ensures that keys ascend, and that revisions are within the header's.
func (l *loader) read(r *image.Reader) error {
	var last *version // of the current key
	for {
		ev, err := r.Next()
		if last != nil && (err != nil || !bytes.Equal(ev.Item.Key, last.key())) {
			l.endKey(last)
			last = nil
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := checkSize(ev.Item.Key, ev.Item.Value); err != nil {
			return err
		}
		v := newVersion(&ev.Item, ev.Sub)
		l.add(last, v)
		last = v
	}
}

// add adds a version. was is the previous one of its key, or nil.
func (l *loader) add(was, v *version) {
	l.engine.bytes += uint64(v.weight())
	l.engine.memory.replace(was, v)
	if v.mod > l.compacted {
		change := loadedChange{number: len(l.versions), mod: v.mod, sub: v.sub, replaces: was != nil}
		appendDoubling(&l.periods[(v.mod-l.compacted)>>l.shift], change)
	}
	appendDoubling(&l.versions, v)
}

// endKey records that the last added version is the newest of its key.
func (l *loader) endKey(newest *version) {
	l.engine.order.restored(newest)
	h := l.engine.table.hash(newest.key())
	appendDoubling(&l.shards[shardOf(h)], loadedKey{number: len(l.versions) - 1, hash: h})
}

// appendDoubling is append, which would grow a long list by only a quarter.
func appendDoubling[T any](list *[]T, element T) {
	if len(*list) == cap(*list) {
		*list = append(make([]T, 0, 2*len(*list)+1), *list...)
	}
	*list = append(*list, element)
}

func (l *loader) pushEvents() {
	for i, changes := range l.periods {
		slices.SortFunc(changes, func(a, b loadedChange) int {
			if a.mod != b.mod {
				return cmp.Compare(a.mod, b.mod)
			}
			return cmp.Compare(a.sub, b.sub)
		})
		for _, c := range changes {
			var replaced *version
			if c.replaces {
				replaced = l.versions[c.number-1]
			}
			l.engine.events.push(l.versions[c.number], replaced)
		}
		l.periods[i] = nil
	}
}

// fillTable makes the keys visible to readers.
func (l *loader) fillTable() {
	for i, keys := range l.shards {
		if len(keys) == 0 {
			continue
		}
		s := newShard(len(keys))
		for _, key := range keys {
			s.put(key.hash, l.versions[key.number])
		}
		l.shards[i] = nil
		l.engine.table.shards[i].Store(s)
	}
}

package kvmachine

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// storedKind is a kind of thing of which a store can have many.
type storedKind struct {
	name string
	// onDisk is set if it takes no memory with Pebble.
	onDisk bool
	// fill stores about n of them.
	fill func(m fed, n int)
}

func storedName(i int) string { return fmt.Sprintf("tenants/%016x", uint64(i)*0x9e3779b97f4a7c15) }

// each applies an entry for each of the numbers 1 to n.
func (f fed) each(n int, entry func(i int) []byte) {
	var batch [][]byte
	for i := 1; i <= n; i++ {
		batch = append(batch, entry(i))
		if len(batch) < 100 && i < n {
			continue
		}
		for _, result := range f.together(batch) {
			if refusal, refused := result.Data.(error); refused {
				require.NoError(f.t, refusal)
			}
		}
		batch = nil
	}
}

func storeLeases(m fed, n int) {
	m.each(n, func(i int) []byte { return AppendGrant(nil, model.LeaseID(i), time.Hour) })
}

func storeMessages(m fed, n, streams int) {
	m.each(n, func(i int) []byte { return AppendTxn(nil, model.Do(model.Append(storedName(i%streams), nil))) })
}

func indexMessages(m fed) {
	for StreamTotals(m.Machine).Pending > 0 {
		m.ok(IndexEntry(m.Machine))
	}
}

func storeAccess(change func(name string) access.Change) func(fed, int) {
	return func(m fed, _ int) {
		m.ok(AppendAccess(nil, 0, administrator, readerRole("reader")))
		changes := make([]access.Change, kvlimit.MaxAccessChanges)
		for i := range changes {
			changes[i] = change(fmt.Sprint("tenant-", i))
		}
		m.ok(AppendAccess(nil, 0, changes...))
	}
}

func readerRole(name string) access.Change {
	rule := access.Rule{Rights: access.Read, From: []byte(name + "/"), To: []byte(name + "0")}
	return access.SetRole(access.Role{Name: name, Rules: []access.Rule{rule, rule, rule, rule}})
}

var storedKinds = []storedKind{
	{"keys", true, func(m fed, n int) {
		m.each(n, func(i int) []byte { return AppendPut(nil, []byte(storedName(i)), make([]byte, 100)) })
	}},
	{"history", true, func(m fed, n int) {
		m.each(n, func(i int) []byte { return AppendPut(nil, []byte(storedName(i%10)), make([]byte, 100)) })
	}},
	{"parked jobs", true, func(m fed, n int) {
		m.each(n, func(i int) []byte {
			return AppendPut(nil, fmt.Appendf(nil, "@consumers/jobs@mail/work/body/%020d", i), make([]byte, 300))
		})
	}},
	{"leased keys", true, func(m fed, n int) {
		storeLeases(m, 4)
		m.each(n, func(i int) []byte { return AppendSingle(nil, leased(storedName(i), model.LeaseID(1+i%4))) })
	}},
	{"keys that move to newer leases", true, func(m fed, n int) {
		storeLeases(m, 5)
		m.each(2*n, func(i int) []byte { return AppendSingle(nil, leased(storedName(i%(n/2)), model.LeaseID(1+2*i/n))) })
	}},
	{"leases", false, storeLeases},
	{"sessions", false, func(m fed, n int) {
		storeLeases(m, n/4)
		m.ok(AppendPut(nil, []byte("k"), make([]byte, 100)))
		read := AppendTxn(nil, model.Do(model.Get([]byte("k")), model.Delete([]byte("absent"))))
		m.each(n-1, func(i int) []byte { return InSession(read, model.LeaseID(1+i/4), uint64(1+i%4), 1) })
	}},
	{"reservations", false, func(m fed, _ int) {
		storeLeases(m, 200)
		txn := model.Do(model.Put([]byte("k"), nil)).If(model.Version([]byte("absent")).Equals(1))
		txn.Reservation = model.Reservation{ID: 1, TTL: time.Second}
		for i := range 20 {
			span := model.Span{From: []byte{byte(i), 0}, To: []byte{byte(i), 1}}
			txn.Reservation.Spans = append(txn.Reservation.Spans, span)
		}
		m.each(200, func(i int) []byte { return InSession(AppendTxn(nil, txn), model.LeaseID(i), 1, 1) })
	}},
	{"streams", false, func(m fed, n int) {
		storeMessages(m, n/4, n/4)
		indexMessages(m)
	}},
	{"messages that are not indexed yet", false, func(m fed, n int) { storeMessages(m, n, 2) }},
	{"messages", true, func(m fed, n int) {
		storeMessages(m, n, 2)
		indexMessages(m)
	}},
	{"users", false, storeAccess(func(name string) access.Change {
		return access.SetUser(access.User{Name: name, Roles: []string{"reader"}})
	})},
	{"roles", false, storeAccess(readerRole)},
	{"tokens", false, storeAccess(func(name string) access.Change {
		return access.SetToken(access.Token{Hash: access.HashToken(name), User: "root", Created: time.Unix(100, 0)})
	})},
	{"quotas", false, storeAccess(func(name string) access.Change {
		return access.SetQuota(access.Quota{Prefix: []byte(name), MaxKeys: 1})
	})},
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // The first one leaves the pools.
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// fixedHeap covers what an empty machine holds, and the noise of a measurement.
const fixedHeap = 48 << 10

// weigh returns what a budget counts for a machine, and the heap that is freed with the machine. That includes a
// B-tree, but not Pebble, whose caches have a fixed size.
func weigh(t *testing.T, engine statemachine.Engine, fill func(fed)) (counted, heap int64) {
	budget := memlimit.BudgetFor(1 << 30)
	caches := budget.Claim(0, func(int64) memlimit.Amount { return memlimit.Amount{} })
	defer caches.Release()
	total := func() int64 {
		live, history := budget.Data()
		return live + history + budget.Drawn().Heap
	}
	m := NewMachine(engine)
	NewMeter(budget, caches, nil).Count(m)
	fill(fed{m, t})
	counted = total()
	heap = liveHeap()
	require.NoError(t, m.Close())
	require.Zero(t, total())
	return counted, heap - liveHeap()
}

// TestTheBudgetCountsWhatTheHeapHolds is not parallel, because it measures the whole process.
func TestTheBudgetCountsWhatTheHeapHolds(t *testing.T) {
	n := tier.Pick(2000, 50_000)
	stored := map[byte]bool{}
	for _, kind := range storedKinds {
		t.Run(kind.name, func(t *testing.T) {
			check := func(where string, engine statemachine.Engine, fill func(fed)) int64 {
				counted, heap := weigh(t, engine, fill)
				t.Logf("%s: counted %d bytes, found %d", where, counted, heap)
				if heap > counted+counted/8+fixedHeap || counted > heap+heap/2+fixedHeap {
					t.Errorf("%s: the budget is too far from the heap", where)
				}
				return counted
			}
			source := newFed(t)
			kind.fill(source, n)
			require.NoError(t, source.engine.(*btree.Engine).Attributes(func(a statemachine.Attribute) bool {
				stored[a.Key[0]] = true
				return true
			}))
			for how, fill := range map[string]func(fed){
				"written":  func(m fed) { kind.fill(m, n) },
				"restored": func(m fed) { m.restoreFrom(source) },
			} {
				check("btree, "+how, btree.New(), fill)
				engine, closeStore := closablePebble(t)
				counted := check("pebble, "+how, engine, func(m fed) {
					fill(m)
					closeStore() // Its background work would change the heap.
				})
				runtime.KeepAlive(engine)
				require.Equal(t, kind.onDisk, counted < fixedHeap)
			}
			runtime.KeepAlive(source)
		})
	}

	// All state but keys is in attributes, so a new kind has a new tag. A store has one of these, or one per member.
	for _, tag := range []byte{clockAttribute, oldestAttribute, raiseAttribute, settingsAttribute} {
		stored[tag] = true
	}
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	declaration := regexp.MustCompile(`Attribute += '(.)'`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, match := range declaration.FindAllSubmatch(text, -1) {
			require.True(t, stored[match[1][0]], "%s: add the attribute %q to storedKinds", file, match[1])
		}
	}
}

func closablePebble(t *testing.T) (_ *pebble.Engine, closeStore func()) {
	store, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	require.NoError(t, err)
	engine, err := store.Engine(1, 1)
	require.NoError(t, err)
	return engine, func() { require.NoError(t, store.Close()) }
}

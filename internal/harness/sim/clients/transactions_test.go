package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

func TestTransactionsUnderFaults(t *testing.T) {
	runSeeds(t, (*run).startTransactions, []string{
		"write ok", "write uncertain", "write failed", "transaction retried", "transaction compacted",
		"transaction refused", "commit took over a second",
	})
}

// The prefixes of the keys that transactions use.
const (
	// Accounts have balances, which add up to 0.
	accounts = "account/"
	// Two doctors can each have a key that marks them as absent. At most one may be.
	absent = "absent/"
	// Between 1 and maxSeats seats are taken, once any has been.
	seats    = "seat/"
	maxSeats = 3
	// Every transaction that writes adds 1 to a receipt of its own.
	receipts = "receipt/"
)

var errRule = errors.New("the transaction would break a rule")

// bank runs transactions and checks them against the history.
type bank struct {
	writes writes

	mu sync.Mutex
	// seen has the last attempt of each transaction that was committed, or only read.
	seen []observation
}

// observation is what an attempt has read: the content of some prefixes. They must have had that
// content at revision.
type observation struct {
	id       string
	revision kv.Revision
	content  map[string][]string
	// orLater also allows any later revision.
	orLater bool
}

func (r *run) startTransactions() {
	b := &bank{writes: writes{run: r}}
	for i := range 2 {
		r.start(fmt.Sprint("remote transactions ", i), func(a *actor) { b.transactTwice(a, struct{ kv.DB }{a.client}) })
		r.start(fmt.Sprint("embedded transactions ", i), func(a *actor) {
			b.transactTwice(a, a.cluster.Store(a.random.IntN(a.cluster.Size())))
		})
	}
	r.start("transactions in a session", func(a *actor) {
		a.inSession(func(session *coord.Session, keep func() bool) {
			for keep() && a.pause(200*time.Millisecond) {
				b.transact(a, session)
			}
		})
	})
	r.atEnd(func() { b.check(r) })
}

// transactTwice runs at least two transactions at the same time.
func (b *bank) transactTwice(a *actor, db kv.DB) {
	var both sync.WaitGroup
	other := a.fork()
	both.Go(func() { b.transact(other, db) })
	if a.random.IntN(8) == 0 { // A burst on one key has to take turns.
		for range 3 {
			hasty := a.fork()
			both.Go(func() { b.transactWith(hasty, db, countVisit) })
		}
	}
	b.transact(a, db)
	both.Wait()
}

// transaction is one attempt of an actor.
type transaction struct {
	*actor
	*kv.Tx
	content map[string][]string
}

// transact runs one random transaction.
func (b *bank) transact(a *actor, db kv.DB) {
	b.transactWith(a, db, pick(a.random, moveMoney, moveMoney, toggleAbsence, changeSeats, readNothing))
}

// transactWith runs body in an Update, or sometimes an audit instead.
func (b *bank) transactWith(a *actor, db kv.DB, body func(*transaction) error) {
	ctx, cancel := a.callContext()
	defer cancel()
	if _, embedded := db.(*kv.Store); embedded { // A replica may stay cut off, and then never answers.
		ctx, cancel = context.WithTimeout(ctx, 8*time.Second)
		defer cancel()
	}
	id, _ := b.writes.newValue(a, 1)
	run := kv.Update
	readOnly := a.random.IntN(6) == 0
	if readOnly {
		run, body = kv.Read, audit
	}
	var last observation
	var committed kv.Revision
	var returned time.Time
	floor := a.history.revision()
	asksRevision := readOnly || a.random.IntN(4) == 0 // Asking validates the reads.
	err := run(ctx, db, func(tx *kv.Tx) error {
		if !returned.IsZero() {
			a.reached.add("transaction retried")
		}
		t := &transaction{a, tx, map[string][]string{}}
		err := body(t)
		if err == nil && !readOnly {
			tx.Add([]byte(receipts+id), 1)
			tx.OnCommit(func(r kv.Revision) { committed = r })
		}
		if errors.Is(tx.Err(), kv.ErrCompacted) {
			a.reached.add("transaction compacted")
		}
		last = observation{id: id, content: t.content}
		returned = time.Now()
		if asksRevision && len(t.content) > 0 && tx.Err() == nil {
			last.revision = tx.Revision()
			if last.revision < floor && tx.Err() == nil {
				a.failf("%s: %s began after revision %d, and read revision %d", a.name, id, floor, last.revision)
			}
		}
		return err
	})
	switch {
	case errors.Is(err, errRule):
		a.reached.add("transaction refused")
		if !asksRevision {
			last.revision = floor
			last.orLater = true
		}
		b.note(last)
	case err == nil && readOnly:
		b.note(last)
	case err == nil:
		last.revision = committed - 1
		b.note(last)
		if time.Since(returned) > time.Second {
			a.reached.add("commit took over a second")
		}
	case errors.Is(err, kv.ErrCompacted):
		a.failf("%s: %s was not retried: %v", a.name, id, err)
	case errors.Is(err, kv.ErrUncertain) && !expired(ctx) && !errors.Is(err, kv.ErrClosed) &&
		!errors.Is(err, kv.ErrSessionEnded):
		a.failf("%s: %s is uncertain although its context, store and session are alive: %v", a.name, id, err)
	}
	if !readOnly {
		b.writes.add(a, id, uint64(committed), err)
	}
}

// expired reports whether ctx has ended. A client may reach the deadline just before the context does.
func expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

func (b *bank) note(o observation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seen = append(b.seen, o)
}

// get reads a number, which is 0 if the key is missing. It then waits, so that others can interfere.
func (t *transaction) get(key string) int {
	if t.random.IntN(3) == 0 {
		t.Prefetch([]byte(key), fmt.Append(nil, accounts, t.random.IntN(accountCount)))
	}
	item, err := t.Get([]byte(key))
	if t.content[key] = nil; err == nil {
		t.content[key] = []string{key + "=" + string(item.Value)}
	}
	t.pause(pick(t.random, 5*time.Millisecond, 5*time.Millisecond, 5*time.Millisecond, 100*time.Millisecond))
	n, _ := strconv.Atoi(string(item.Value))
	return n
}

// list reads a prefix, in either order, and returns its keys and the sum of its values.
func (t *transaction) list(prefix string) (keys []string, sum int) {
	t.content[prefix] = nil
	for item, err := range t.Range(kv.RangeOptions{Prefix: []byte(prefix), Reverse: t.random.IntN(2) == 0}) {
		if err == nil { // Otherwise the transaction has failed.
			n, _ := strconv.Atoi(string(item.Value))
			keys, sum = append(keys, string(item.Key)), sum+n
			t.content[prefix] = append(t.content[prefix], string(item.Key)+"="+string(item.Value))
		}
	}
	t.pause(100 * time.Millisecond)
	return keys, sum
}

const accountCount = 5

// readNothing leaves only the receipt. No comparison keeps that from being applied twice.
func readNothing(*transaction) error { return nil }

func countVisit(t *transaction) error {
	t.Put([]byte("visits"), []byte(strconv.Itoa(t.get("visits")+1)))
	return nil
}

func moveMoney(t *transaction) error {
	order, amount := t.random.Perm(accountCount), 1+t.random.IntN(9)
	from, to := fmt.Sprint(accounts, order[0]), fmt.Sprint(accounts, order[1])
	t.Put([]byte(from), []byte(strconv.Itoa(t.get(from)-amount)))
	if t.random.IntN(2) == 0 {
		t.Add([]byte(to), int64(amount))
	} else {
		t.Put([]byte(to), []byte(strconv.Itoa(t.get(to)+amount)))
	}
	return nil
}

// toggleAbsence writes a key other than the one that decides, which is how write skew arises.
func toggleAbsence(t *transaction) error {
	doctor := t.random.IntN(2)
	own, other := []byte(fmt.Sprint(absent, doctor)), fmt.Sprint(absent, 1-doctor)
	switch {
	case t.random.IntN(2) == 0:
		t.Delete(own)
	case t.get(other) != 0:
		return errRule
	default:
		t.Put(own, []byte("1"))
	}
	return nil
}

// changeSeats inserts or deletes a key because of a range, which is how phantoms arise.
func changeSeats(t *transaction) error {
	taken, _ := t.list(seats)
	switch insert := t.random.IntN(2) == 0; {
	case insert && len(taken) < maxSeats:
		t.Put(fmt.Append(nil, seats, t.random.IntN(100)), nil)
	case !insert && len(taken) > 1:
		t.Delete([]byte(pick(t.random, taken...)))
	default:
		return errRule
	}
	return nil
}

// audit adds up the accounts, one read after the other. Even an attempt that is retried later must
// not see a broken invariant.
func audit(t *transaction) error {
	sum := 0
	for i := range accountCount {
		sum += t.get(fmt.Sprint(accounts, i))
	}
	if _, listed := t.list(accounts); t.Err() == nil && (sum != 0 || listed != 0) {
		t.failf("%s: a transaction saw the totals %d and %d", t.name, sum, listed)
	}
	return nil
}

// check replays the history. The invariants must hold at every revision, every transaction must have
// read what the store held just before its commit, and each must have been applied once.
func (b *bank) check(r *run) {
	byRevision := map[kv.Revision][]observation{}
	for _, o := range b.seen {
		byRevision[o.revision] = append(byRevision[o.revision], o)
	}
	state, applied, seated := map[string]string{}, map[string][]uint64{}, false
	for revision := range r.history.revision() + 1 {
		for _, e := range r.history.changes(max(revision, 1), revision+1) {
			key := string(e.Item.Key)
			if id, isReceipt := strings.CutPrefix(key, receipts); isReceipt {
				applied[id] = append(applied[id], uint64(revision))
			} else if state[key] = string(e.Item.Value); e.Deleted {
				delete(state, key)
			}
		}
		total := 0
		for i := range accountCount {
			n, _ := strconv.Atoi(state[fmt.Sprint(accounts, i)])
			total += n
		}
		away, taken := len(content(state, absent)), len(content(state, seats))
		if seated = seated || taken > 0; total != 0 || away > 1 || taken > maxSeats || seated && taken == 0 {
			r.failf("revision %d has the total %d, %d absent doctors and %d seats", revision, total, away, taken)
		}
		for _, o := range byRevision[revision] {
			for prefix, read := range o.content {
				if want := content(state, prefix); !slices.Equal(want, slices.Sorted(slices.Values(read))) {
					if o.orLater && revision < r.history.revision() {
						byRevision[revision+1] = append(byRevision[revision+1], o)
						break
					}
					r.failf("%s read %v, but took effect when the store had %v (revision %d)", o.id, read, want, revision)
				}
			}
		}
	}
	b.writes.check(applied)
}

// content returns the items with a prefix, sorted, as "key=value".
func content(state map[string]string, prefix string) (items []string) {
	for key := range state {
		if strings.HasPrefix(key, prefix) {
			items = append(items, key+"="+state[key])
		}
	}
	slices.Sort(items)
	return items
}

package clients

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestContendingRangesUnderFaults(t *testing.T) {
	runSeeds(t, (*run).startRanges, []string{"write ok", "write uncertain", "write failed"})
}

// The keys under these prefixes are numbered from 0.
const (
	// An invoice follows the last one. It has a key under unpaid too, of which the first is taken.
	invoices = "invoice/"
	unpaid   = "unpaid/"
	// A guest's number is the count of the earlier ones.
	guests = "guest/"
)

var rangeUpdates = []func(*kv.Tx) error{addInvoice, payInvoice, addGuest}

func numberedKey(prefix string, n int) []byte { return fmt.Appendf(nil, "%s%06d", prefix, n) }

func addInvoice(tx *kv.Tx) error {
	last := -1
	for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte(invoices), Reverse: true, Limit: 1}) {
		if err != nil {
			return err
		}
		last, _ = strconv.Atoi(string(item.Key[len(invoices):]))
	}
	tx.Put(numberedKey(invoices, last+1), nil)
	tx.Put(numberedKey(unpaid, last+1), nil)
	return nil
}

func payInvoice(tx *kv.Tx) error {
	for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte(unpaid), Limit: 1}) {
		if err != nil {
			return err
		}
		tx.Delete(item.Key)
		tx.Put(append([]byte("was-"), item.Key...), nil) // A second delete would leave no trace in the history.
	}
	return nil
}

func addGuest(tx *kv.Tx) error {
	count, err := tx.Count(kv.RangeOptions{Prefix: []byte(guests)})
	tx.Put(numberedKey(guests, count), nil)
	return err
}

func (r *run) startRanges() {
	r.checkRangesTakeTurns()
	all := &writes{run: r}
	for i := range 3 {
		r.start(fmt.Sprint("contending ranges ", i), func(a *actor) {
			db := pick[kv.DB](a.random, a.client, a.cluster.Store(a.random.IntN(a.cluster.Size())))
			update := pick(a.random, rangeUpdates...)
			var burst sync.WaitGroup
			for range 3 {
				caller := a.fork()
				burst.Go(func() { caller.updateWithReceipt(db, all, update) })
			}
			burst.Wait()
		})
	}
	r.atEnd(func() { r.checkNumbering(all) })
}

// checkRangesTakeTurns counts the log entries of bursts through one node.
func (r *run) checkRangesTakeTurns() {
	const callers = 24
	store := r.cluster.Store(r.random.IntN(r.cluster.Size()))
	db := pick[kv.DB](r.random, store, r.cluster.Client())
	for i, update := range rangeUpdates {
		first := store.Group().Applied()
		var burst sync.WaitGroup
		for range callers {
			burst.Go(func() {
				if err := kv.Update(r.ctx, db, update); err != nil {
					r.failf("range update %d failed without a fault: %v", i, err)
				}
			})
		}
		burst.Wait()
		if entries := store.Group().Applied() - first; entries > 2*callers {
			r.failf("%d commits of range update %d took %d log entries", callers, i, entries)
		}
	}
}

func (a *actor) updateWithReceipt(db kv.DB, all *writes, update func(*kv.Tx) error) {
	ctx, cancel := a.callContext()
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, 4*time.Second) // A replica may stay cut off, and then never answers.
	defer cancel()
	id, _ := all.newValue(a, 1)
	var committed kv.Revision
	err := kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Add([]byte(receipts+id), 1)
		tx.OnCommit(func(r kv.Revision) { committed = r })
		return update(tx)
	})
	all.add(a, id, uint64(committed), err)
}

// checkNumbering requires that each prefix got its keys in order, and that each Update was applied once.
func (r *run) checkNumbering(all *writes) {
	next := map[string]int{}
	applied := map[string][]uint64{}
	for _, e := range r.history.changes(1, r.history.revision()+1) {
		key := string(e.Item.Key)
		switch prefix := key[:strings.IndexByte(key, '/')+1]; {
		case e.Deleted:
		case prefix == receipts:
			id := key[len(prefix):]
			applied[id] = append(applied[id], uint64(e.Item.ModRevision))
		case prefix == invoices, prefix == guests, prefix == "was-"+unpaid:
			if want := numberedKey(prefix, next[prefix]); key != string(want) {
				r.failf("revision %d wrote %s instead of %s", e.Item.ModRevision, key, want)
			}
			next[prefix]++
		}
	}
	all.check(applied)
}

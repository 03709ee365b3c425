package txn_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// This file has the code of docs/guides/transactions.md.

// exampleStore opens a store in a temporary directory, which done removes.
func exampleStore() (ctx context.Context, db kv.DB, done func()) {
	dir, err := os.MkdirTemp("", "ledgerkv")
	check(err)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	return context.Background(), store, func() { check(errors.Join(store.Close(), os.RemoveAll(dir))) }
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

var errNoCredit = errors.New("not enough credit")

func transfer(ctx context.Context, db kv.DB, from, to string, amount int64) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		item, err := tx.Get([]byte("credit/" + from))
		if err != nil {
			return err
		}
		balance, err := strconv.ParseInt(string(item.Value), 10, 64)
		if err != nil {
			return err
		}
		if balance < amount {
			return errNoCredit
		}
		tx.Put([]byte("credit/"+from), strconv.AppendInt(nil, balance-amount, 10))
		tx.Add([]byte("credit/"+to), amount)
		return nil
	})
}

func ExampleUpdate() {
	ctx, db, done := exampleStore()
	defer done()
	_, err := db.Put(ctx, []byte("credit/ann"), []byte("10"))
	check(err)
	fmt.Println(transfer(ctx, db, "ann", "bob", 7))
	fmt.Println(transfer(ctx, db, "ann", "bob", 7))

	err = kv.Read(ctx, db, func(tx *kv.Tx) error {
		for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte("credit/")}) {
			if err != nil {
				return err
			}
			fmt.Printf("%s = %s\n", item.Key, item.Value)
		}
		return nil
	})
	check(err)
	// Output:
	// <nil>
	// not enough credit
	// credit/ann = 3
	// credit/bob = 7
}

func ExampleRead() {
	ctx, db, done := exampleStore()
	defer done()
	// The functions of packages txn, kv and client are the same, and accept any DB.
	check(client.Update(ctx, db, func(tx *client.Tx) error {
		tx.Put([]byte("jobs/1"), nil)
		return nil
	}))
	fmt.Println(txn.Read(ctx, db, func(tx *txn.Tx) error {
		fmt.Println("revision", tx.Revision())
		_, err := db.Put(tx.Context(), []byte("jobs/2"), nil) // not part of the transaction
		check(err)
		_, err = tx.Get([]byte("jobs/2"))
		return err
	}))
	fmt.Println(client.Read(ctx, db, func(tx *client.Tx) error {
		tx.Delete([]byte("jobs/1"))
		return nil
	}))
	// Output:
	// revision 1
	// kv: the key does not exist
	// txn: a write in a read-only transaction; use Update instead of Read
}

func ExampleTx_Count() {
	ctx, db, done := exampleStore()
	defer done()
	errFull := errors.New("the room is full")
	for _, guest := range []string{"ann", "bob", "eve"} {
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			guests, err := tx.Count(kv.RangeOptions{Prefix: []byte("room/")})
			if err != nil {
				return err
			}
			if guests >= 2 {
				return errFull
			}
			tx.Put([]byte("room/"+guest), nil)
			tx.OnCommit(func(r kv.Revision) { fmt.Println(guest, "entered at revision", r) })
			return nil
		})
		fmt.Println(err)
	}
	// Output:
	// ann entered at revision 1
	// <nil>
	// bob entered at revision 2
	// <nil>
	// the room is full
}

// Reads see the transaction's own writes, in any order.
func ExampleTx_DeletePrefix() {
	ctx, db, done := exampleStore()
	defer done()
	check(txn.Update(ctx, db, func(tx *txn.Tx) error {
		tx.Put([]byte("config/a"), []byte("old"))
		tx.DeletePrefix([]byte("config/"))
		tx.Put([]byte("config/b"), []byte("new"))
		tx.Put([]byte("config/x"), []byte("new"))
		tx.DeleteRange([]byte("config/m"), []byte("config/z"))
		for item, err := range tx.Range(kv.RangeOptions{}) {
			fmt.Printf("%s = %s, %v\n", item.Key, item.Value, err)
		}
		return nil
	}))
	// Output: config/b = new, <nil>
}

func ExampleTx_Fail() {
	ctx, db, done := exampleStore()
	defer done()
	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
		tx.Fail(errors.New("the value can't be encoded"))
		tx.Put([]byte("k"), nil) // does nothing
		fmt.Println(tx.Err())
		return nil
	})
	fmt.Println(err)
	// Output:
	// the value can't be encoded
	// the value can't be encoded
}

func ExampleTx_Grant() {
	ctx, db, done := exampleStore()
	defer done()
	key := []byte("logins/ann")
	for range 2 {
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			if old, err := tx.Get(key); err == nil && old.Lease != 0 {
				tx.Revoke(old.Lease)
			}
			lease, err := tx.Grant(time.Hour)
			tx.PutWith(key, []byte("token"), kv.PutOptions{Lease: lease})
			return err
		})
		check(err)
	}
	item, err := db.Get(ctx, key)
	fmt.Println(item.Version, item.Lease != 0, err)
	// Output: 2 true <nil>
}

func ExampleTx_Require() {
	ctx, db, done := exampleStore()
	defer done()
	session, err := coord.NewSession(ctx, db, coord.SessionOptions{})
	check(err)
	defer session.Close(ctx)
	leadership, err := coord.NewElection(session, "scheduler").Campaign(ctx, nil)
	check(err)
	check(leadership.Resign(ctx))

	err = kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Require(leadership.Held())
		tx.Put([]byte("schedule"), []byte("nightly"))
		return nil
	})
	if errors.Is(err, kv.ErrConditionFailed) {
		fmt.Println("no longer the leader")
	}
	// Output: no longer the leader
}

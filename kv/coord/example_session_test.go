package coord_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

// A session has the methods of kv.DB, and executes each write exactly once.
func ExampleSession() {
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	ctx, key := context.Background(), []byte("jobs/1")
	session, err := coord.NewSession(ctx, store, coord.SessionOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close(ctx)

	swap, err := session.CompareAndSwap(ctx, key, 0, []byte("queued"))
	fmt.Println(swap.Swapped, err)
	fmt.Println(session.Delete(ctx, key))
	_, err = session.Get(ctx, key)
	fmt.Println(err)
	old, err := session.GetWith(ctx, key, kv.GetOptions{Revision: swap.Revision})
	fmt.Println(string(old.Item.Value), err)
	fmt.Println(session.DeleteRange(ctx, []byte("a"), []byte("b")))
	fmt.Println(session.DeletePrefix(ctx, []byte("jobs/")))
	lease, err := session.Grant(ctx, time.Minute)
	fmt.Println(err, session.KeepAlive(ctx, lease), session.Revoke(ctx, lease))
	// Output:
	// true <nil>
	// {2 1} <nil>
	// kv: the key does not exist
	// queued <nil>
	// {2 0} <nil>
	// {2 0} <nil>
	// <nil> <nil> <nil>
}

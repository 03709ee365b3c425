package coord_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

func openTemporaryStore() (store *kv.Store, cleanUp func()) {
	dir, err := os.MkdirTemp("", "example")
	if err == nil {
		store, err = kv.Open(kv.Options{Dir: dir})
	}
	if err != nil {
		log.Fatal(err)
	}
	return store, func() {
		store.Close()
		os.RemoveAll(dir)
	}
}

func ExampleWhileLeader() {
	store, cleanUp := openTemporaryStore()
	defer cleanUp()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := coord.WhileLeader(ctx, store, "billing", func(ctx context.Context, token coord.Token) {
		err := kv.Update(ctx, store, func(tx *kv.Tx) error {
			tx.Require(coord.Fence(ctx))
			tx.Put([]byte("invoices/1"), []byte("sent"))
			return nil
		})
		fmt.Println("wrote with token", token, err)
		stop()
	})
	fmt.Println(err)
	// Output:
	// wrote with token 1 <nil>
	// context canceled
}

func ExampleWhileLeaderWith() {
	store, cleanUp := openTemporaryStore()
	defer cleanUp()

	leading, stopped := make(chan struct{}), make(chan error)
	opts := coord.LeaderOptions{TTL: 10 * time.Second, Value: []byte("host-a:8080")}
	go func() {
		stopped <- coord.WhileLeaderWith(context.Background(), store, "billing", opts,
			func(ctx context.Context, _ coord.Token) {
				close(leading)
				<-ctx.Done()
				fmt.Println("resigning")
			})
	}()
	<-leading
	store.Close()
	fmt.Println(<-stopped == kv.ErrClosed)
	// Output:
	// resigning
	// true
}

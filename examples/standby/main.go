// Command standby is a service that keeps its state in memory, so only one of its replicas may be active. The others
// stand by, and one of them takes over when the active one stops or fails. The state is a counter.
//
//	go build ./examples/standby
//	export SECRET=$(openssl rand -base64 32) SEEDS=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
//	for n in 1 2 3; do DIR=data$n LISTEN=127.0.0.1:700$n ./standby & done
//
// One of them prints "active". Kill it, and another one goes on counting. See docs/guides/coordination.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var counters = table.New[string, int]("counters")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	store, err := kv.Open(kv.Options{
		Dir:    os.Getenv("DIR"),
		Listen: os.Getenv("LISTEN"),
		Seeds:  strings.Split(os.Getenv("SEEDS"), ","),
		Voters: 3,
		Secret: os.Getenv("SECRET"),
	})
	if err != nil {
		log.Fatal(err)
	}
	err = store.WhileLeading(ctx, func(ctx context.Context, token coord.Token) {
		fmt.Println("active")
		log.Printf("process %d has the token %d", os.Getpid(), token)
		log.Print("standing by: ", count(ctx, store))
	})
	if errors.Is(err, context.Canceled) { // by a signal
		err = nil
	}
	if err := errors.Join(err, store.Close()); err != nil {
		log.Fatal(err)
	}
}

// count loads the counter, and raises it every second until ctx ends. It also returns if a write fails: that write
// may have committed, so the next call has to load the counter again.
func count(ctx context.Context, db kv.DB) error {
	seconds, err := counters.On(db).Get(ctx, "seconds")
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	for {
		seconds++
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			tx.Require(coord.Fence(ctx)) // A paused replica may not know that another one has taken over.
			counters.Put(tx, "seconds", seconds)
			return nil
		})
		if err != nil {
			return err
		}
		log.Print("counted ", seconds)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

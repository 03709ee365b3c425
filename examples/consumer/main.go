// Command consumer keeps a running total of a stream of payments in an embedded store. Each run appends three payments.
// The total and the consumer's offset are committed together, so each payment counts once, even after a crash.
//
//	go run ./examples/consumer ./data
//
// A service calls Consume on every replica, and one of them is active. See docs/guides/streams.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"strconv"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var totalKey = []byte("total")

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: consumer DIR")
	}
	if err := run(context.Background(), os.Args[1], os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir string, out io.Writer) (err error) {
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	store, err := kv.Open(kv.Options{Dir: dir, Logger: logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	appended, err := store.Txn(ctx, kv.Do(
		kv.Append("payments", []byte("10")), kv.Append("payments", []byte("20")), kv.Append("payments", []byte("30"))))
	if err != nil {
		return err
	}
	last := appended.Results[2].Offset

	// A service consumes until it shuts down. This program stops after its last payment.
	consuming, stop := context.WithCancel(ctx)
	defer stop()
	err = stream.Consume(consuming, store, "payments", "total", func(tx *kv.Tx, msg stream.Message) error {
		amount, err := strconv.ParseInt(string(msg.Body), 10, 64)
		if err != nil {
			return err
		}
		tx.Add(totalKey, amount)
		if msg.Offset == last {
			tx.OnCommit(func(kv.Revision) { stop() })
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		return err
	}
	total, err := store.Get(ctx, totalKey)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d payments, total %s\n", last+1, total.Value)
	return nil
}

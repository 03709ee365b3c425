package watermill_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/stream/watermill"
)

var quiet = slog.New(slog.DiscardHandler)

func Example() {
	dir, err := os.MkdirTemp("", "ledgerkv")
	check(err)
	defer os.RemoveAll(dir)
	db, err := kv.Open(kv.Options{Dir: dir, Logger: quiet})
	check(err)
	defer db.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	// The order and its message commit together.
	check(kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Put([]byte("order/17"), []byte("placed"))
		msg := message.NewMessage("placed-17", []byte("order 17"))
		msg.Metadata.Set(watermill.Key, "ann")
		return watermill.NewTxPublisher(tx).Publish("orders", msg)
	}))

	router, err := message.NewRouter(message.RouterConfig{}, nil)
	check(err)
	sub := watermill.NewSubscriber(db, "billing", stream.WorkOptions{})
	defer sub.Close()
	router.AddHandler("bill", "orders", sub, "invoices", watermill.NewPublisher(db),
		func(order *message.Message) ([]*message.Message, error) {
			invoice := message.NewMessage("billed-17", fmt.Appendf(nil, "invoice for %s", order.Payload))
			return []*message.Message{invoice}, nil
		})
	router.AddConsumerHandler("send", "invoices", sub, func(invoice *message.Message) error {
		<-router.Running()
		fmt.Printf("%s\n", invoice.Payload)
		stop()
		return nil
	})
	check(router.Run(ctx))
	// Output: invoice for order 17
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

package kv_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func ExampleStore_Stream() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()

	events := store.Stream("events")
	for _, body := range []string{"created", "paid", "shipped"} {
		if _, err := events.Append(ctx, []byte(body)); err != nil {
			log.Fatal(err)
		}
	}
	for msg, err := range events.Follow(ctx, 1) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(msg.Offset, string(msg.Body))
		if msg.Offset == 2 {
			break // Follow would wait for the next message.
		}
	}
	// Output:
	// 1 paid
	// 2 shipped
}

func ExampleStore_ReadStream() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()

	sent := kv.Message{Key: []byte("order-7"), Headers: []kv.Header{{Name: "type", Value: "paid"}}, Body: []byte("{}")}
	if _, err := store.Stream("events").AppendMessage(ctx, sent); err != nil {
		log.Fatal(err)
	}
	page, err := store.ReadStream(ctx, "events", kv.StreamReadOptions{Time: time.Now().Add(-time.Hour), Limit: 100})
	if err != nil {
		log.Fatal(err)
	}
	for _, msg := range page.Messages {
		fmt.Printf("%d %s %v %s\n", msg.Offset, msg.Key, msg.Headers, msg.Body)
	}
	fmt.Println("continue at", page.Next)
	// Output:
	// 0 order-7 [{type paid}] {}
	// continue at 1
}

func ExampleStore_ReadStreamInto() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()
	both := kv.Do(kv.Append("events", []byte("one")), kv.Append("events", []byte("two")))
	if _, err := store.Txn(ctx, both); err != nil {
		log.Fatal(err)
	}

	var buf kv.StreamBuffer
	for opts := (kv.StreamReadOptions{}); ; {
		page, err := store.ReadStreamInto(ctx, &buf, "events", opts)
		if err != nil {
			log.Fatal(err)
		}
		for _, msg := range page.Messages {
			fmt.Println(string(msg.Body)) // The next read overwrites the body.
		}
		if opts.Offset = page.Next; page.Next == page.Info.Next {
			break
		}
	}
	// Output:
	// one
	// two
}

func ExampleStore_Streams() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()

	for _, name := range []string{"shop/orders", "shop/invoices", "audit"} {
		if err := store.Stream(name).SetRetention(ctx, kv.Retention{KeepFor: 24 * time.Hour}); err != nil {
			log.Fatal(err)
		}
	}
	for opts := (kv.StreamListOptions{Prefix: "shop/"}); ; {
		list, err := store.Streams(ctx, opts)
		if err != nil {
			log.Fatal(err)
		}
		for _, info := range list.Streams {
			fmt.Println(info.Name, info.Retention.KeepFor)
			opts.After = info.Name
		}
		if !list.More {
			break
		}
	}
	// Output:
	// shop/invoices 24h0m0s
	// shop/orders 24h0m0s
}

func ExampleAppend() {
	store, done := exampleStore()
	defer done()

	// The key and the message are written together, and only if the stream is still empty.
	first := kv.If(kv.NextOffset("account-7").Equals(0)).
		Then(kv.Put([]byte("balance/7"), []byte("0")), kv.Append("account-7", []byte("opened")))
	for range 2 {
		result, err := store.Txn(context.Background(), first)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(result.Succeeded)
	}
	// Output:
	// true
	// false
}

// Replace an account's events by their sum, in one transaction.
func ExampleStore_Txn_trimStream() {
	store, done := exampleStore()
	defer done()
	ctx := context.Background()
	events := kv.Do(kv.Append("account-7", []byte("+5")), kv.Append("account-7", []byte("-2")))
	if _, err := store.Txn(ctx, events); err != nil {
		log.Fatal(err)
	}

	result, err := store.Txn(ctx, kv.Do(model.TrimStream("account-7", 2), kv.Put([]byte("balance/7"), []byte("3"))))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result.Results[0].Deleted, "messages removed")
	// Output: 2 messages removed
}

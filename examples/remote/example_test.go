package remote_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/secure"
)

func Example() {
	endpoints, stop := startNode()
	defer stop()

	c, err := client.Open(client.Options{Endpoints: endpoints})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	key := []byte("topics/orders")
	rev, err := c.Put(ctx, key, []byte("8 queues"))
	if err != nil {
		log.Fatal(err)
	}
	item, err := c.Get(ctx, key) // client.ErrNotFound if the key does not exist
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(rev, string(item.Value)) // 1 8 queues

	result, err := c.GetWith(ctx, key, client.GetOptions{Level: client.AtLeastRevision(rev)})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(result.Item.Value), "read at revision", result.Revision)
	// Output:
	// 1 8 queues
	// 8 queues read at revision 1
}

func Example_log() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()

	orders := c.Log("log") // the name of a log group
	at, err := orders.Append(ctx, []byte("order 1"))
	if err != nil {
		log.Fatal(err)
	}
	record, err := orders.Get(ctx, at.Index)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(record.Body)) // order 1

	bodies := [][]byte{[]byte("order 2"), []byte("order 3")}
	places, err := orders.AppendBatch(ctx, bodies, client.AppendOptions{})
	if err != nil {
		log.Fatal(err)
	}

	for record, err := range orders.Records(ctx, client.FollowOptions{From: at.Index}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(string(record.Body))
		if record.Index == places[1].Index {
			break // otherwise the loop waits for the next entry
		}
	}
	fmt.Println(orders.Trim(ctx, places[1].Index))
	// Output:
	// order 1
	// order 1
	// order 2
	// order 3
	// <nil>
}

func Example_stream() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()

	_, err := c.Txn(ctx, client.If(client.NextOffset("orders").Equals(0)).Then(
		client.Put([]byte("orders/1"), []byte("placed")),
		client.Append("orders", []byte("order 1 placed")),
	))
	if err != nil {
		log.Fatal(err)
	}
	for msg, err := range c.Stream("orders").Follow(ctx, 0) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(msg.Offset, string(msg.Body))
		break // otherwise the loop waits for the next message
	}
	// Output: 0 order 1 placed
}

func Example_errors() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()
	key, value := []byte("topics/orders"), []byte("8 queues")

	_, err := c.Put(ctx, key, value)
	switch {
	case err == nil:
		fmt.Println("written")
	case errors.Is(err, client.ErrUncertain): // check this first: it can wrap other errors
		fmt.Println("may have been written, or may still be")
	default:
		fmt.Println("not written:", err)
	}
	// Output: written
}

func Example_exactlyOnce() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()

	session, err := coord.NewSession(ctx, c, coord.SessionOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close(ctx)
	rev, err := session.Put(ctx, []byte("topics/orders"), []byte("8 queues"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("written once, at revision", rev)
	// Output: written once, at revision 1
}

// This example is only compiled, because it needs the files of a cluster with TLS.
func Example_tls() {
	var endpoints []string

	identity, err := secure.Load(secure.Options{CA: "certs/ca.crt", Cert: "certs/billing.crt", Key: "certs/billing.key"})
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.Open(client.Options{
		Endpoints: endpoints,
		TLS:       identity,
		Token:     os.Getenv("LEDGERKV_TOKEN"), // optional; takes precedence over the certificate
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
}

// Drain a node before maintenance. This needs a cluster in which another node can lead.
func Example_drain() {
	c, err := client.Open(client.Options{Endpoints: []string{"host-a:7411", "host-b:7411", "host-c:7411"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	drained, err := c.Drain(context.Background(), "n2", client.DrainOptions{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("these groups have a new leader:", drained.Moved)
}

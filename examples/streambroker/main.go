// Command streambroker is the core of a Kafka-like broker, with a stream for each partition. It has no wire
// protocol: yours would call the methods of Broker. docs/guides/broker.md explains it.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func main() {
	name := flag.String("node", "n1", "the name of this replica, and of its directory")
	peers := flag.String("peers", "n1=127.0.0.1:7412", "all replicas as NAME=ADDRESS, separated by spaces")
	address := flag.String("client", "127.0.0.1:7411", "the address for the ledgerkv command and other clients")
	demo := flag.Bool("demo", false, "produce and fetch a message, and exit")
	insecure, err := strconv.ParseBool(cmp.Or(os.Getenv("LEDGERKV_INSECURE"), "false"))
	if err != nil {
		log.Fatalf("$LEDGERKV_INSECURE: expected true or false: %v", err)
	}
	flag.BoolVar(&insecure, "insecure", insecure, "allow addresses other than loopback without $LEDGERKV_SECRET")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	options := kv.Options{
		Dir: *name, Node: kv.NodeID(*name), Secret: os.Getenv("LEDGERKV_SECRET"), Insecure: insecure,
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: *address})},
	}
	for _, peer := range strings.Fields(*peers) {
		id, address, _ := strings.Cut(peer, "=")
		options.Peers = append(options.Peers, kv.Peer{ID: kv.NodeID(id), Address: address})
	}
	store, err := kv.Open(options)
	if err != nil {
		log.Fatal(err)
	}
	if *demo {
		err = demonstrate(ctx, Broker{store})
	} else {
		err = Broker{store}.Run(ctx, *address)
	}
	if ctx.Err() != nil {
		err = nil
	}
	if err := errors.Join(err, store.Close()); err != nil {
		log.Fatal(err)
	}
}

// demonstrate sends one batch twice, and consumes it as the group "billing".
func demonstrate(ctx context.Context, b Broker) error {
	err := b.CreateTopic(ctx, "orders", 8, kv.Retention{KeepBytes: 1 << 30})
	if err != nil && !errors.Is(err, errTopicExists) {
		return err
	}
	partitions, err := b.Partitions(ctx, "orders")
	if err != nil {
		return err
	}
	batch := Batch{Producer: rand.Text(), Messages: []kv.Message{{Body: []byte("apples")}}}
	for range 2 {
		offset, err := b.Produce(ctx, partitions[3], batch)
		if err != nil {
			return err
		}
		fmt.Println("produced at offset", offset)
	}

	var cursors []kv.StreamCursor
	for _, p := range partitions {
		offset, err := b.Committed(ctx, "billing", p)
		if err != nil {
			return err
		}
		cursors = append(cursors, p.At(offset))
	}
	parts, err := b.Fetch(ctx, cursors, 1<<20, time.Second)
	if err != nil {
		return err
	}
	for _, part := range parts {
		if part.Err != nil {
			return part.Err
		}
		for _, m := range part.Messages {
			fmt.Printf("fetched %s from partition %d\n", m.Body, part.Cursor)
			cursors[part.Cursor].Offset = m.Offset + 1
		}
		if err := b.Commit(ctx, "billing", partitions[part.Cursor], cursors[part.Cursor].Offset); err != nil {
			return err
		}
	}
	return nil
}

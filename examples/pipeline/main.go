// Command pipeline bills orders and notifies customers, exactly once. Every replica embeds the store
// and runs both consumers: one replica bills, and all notify. README.md shows how to run it.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"flag"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func main() {
	name := flag.String("node", "n1", "the name of this replica, and of its directory")
	peers := flag.String("peers", "n1=127.0.0.1:7412", "all replicas as NAME=ADDRESS, separated by spaces")
	port := flag.String("client", "127.0.0.1:7411", "the address for the ledgerkv command and other clients")
	every := flag.Duration("order-every", time.Second, "how often this replica places an order; 0 for never")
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
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: *port})},
	}
	for _, peer := range strings.Fields(*peers) {
		id, address, _ := strings.Cut(peer, "=")
		options.Peers = append(options.Peers, kv.Peer{ID: kv.NodeID(id), Address: address})
	}
	store, err := kv.Open(options)
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close() // It also hands the consumers over.

	consumer := stream.Options{
		Instance: *name, TTL: time.Second, MaxAttempts: 3, OnFailure: stream.DeadLetter("rejected"),
	}
	go stream.ConsumeWith(ctx, store, "orders", "billing", consumer, bill)
	go invoices.Work(ctx, store, "notifications", stream.WorkOptions{Instance: *name, TTL: time.Second}, notify)

	for orders := time.Tick(*every); ; {
		select {
		case <-orders:
			if err := place(ctx, store, Order{ID: rand.Text(), Customer: "ann", Cents: 250}); err != nil {
				log.Print(err)
			}
		case <-ctx.Done():
			return
		}
	}
}

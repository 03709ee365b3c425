package server_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A single node with a store, a log and a client port.
func ExampleFrontend() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	host, err := kv.OpenHost(ctx, kv.HostOptions{
		Node:      node.Options{Dir: dir},
		Groups:    []kv.GroupOptions{kv.StoreGroup(1, "kv"), kv.LogGroup(2, "events")},
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	revision, err := host.Store("kv").Put(ctx, []byte("greeting"), []byte("hello"))
	fmt.Println(revision, err)
	// Output: 1 <nil>
}

// One of three replicas of a service, from its start to an interrupt.
func Example_replica() {
	var counters statemachine.Factory // the program's own state machine
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	orders := kv.StoreGroup(1, "orders")
	orders.HistoryBytes = 1 << 30
	orders.Required = true
	groups := []kv.GroupOptions{orders, kv.LogGroup(2, "events"), kv.MachineGroup(3, "counters", counters)}

	host, err := kv.NewHost(kv.HostOptions{
		Node: node.Options{Dir: "data", ID: "n1", Peers: []node.Peer{
			{ID: "n1", Address: "host-a:7412"}, {ID: "n2", Address: "host-b:7412"}, {ID: "n3", Address: "host-c:7412"},
		}},
		Secret:    os.Getenv("SECRET"),
		Groups:    groups,
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "host-a:7411", Admin: "127.0.0.1:7413"})},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := host.Open(ctx); err != nil { // the ports answer probes meanwhile
		log.Fatal(err)
	}

	host.Go("announce leadership", func(ctx context.Context) error {
		_, err := host.Group("orders").WaitReady(ctx)
		if err == nil {
			log.Print("this node leads")
		}
		return err
	})

	select {
	case <-ctx.Done():
	case err := <-host.Failed():
		log.Print(err)
	}
	if err := host.Close(); err != nil {
		log.Fatal(err)
	}
}

func Example_metricsAndHealth() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	registry, mux := prometheus.NewRegistry(), http.NewServeMux()

	host := store.Host()
	registry.MustRegister(host.Collector())
	mux.Handle("/kv/", http.StripPrefix("/kv", host.Handler())) // /healthz, /livez, /readyz and /metrics
	if err := host.Ready(); err != nil {
		log.Print("not ready: ", err)
	}
	for _, p := range store.Host().Problems() {
		log.Printf("%s %s on %v: %s; %s", p.Severity, p.Code, p.Nodes, p.Cause, p.Next)
	}

	registry = prometheus.NewRegistry() // one that several hosts share
	prometheus.WrapRegistererWith(prometheus.Labels{"store": "orders"}, registry).MustRegister(host.Collector())
	fmt.Println(host.Healthy())
	// Output: <nil>
}

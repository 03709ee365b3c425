package kv_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ledgerkv/ledgerkv/kv"
)

// A program serves the health pages of its store on its own mux.
func ExampleHost_Handler() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := kv.Open(kv.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/kv/", http.StripPrefix("/kv", store.Host().Handler()))

	page := httptest.NewRecorder()
	mux.ServeHTTP(page, httptest.NewRequest("GET", "/kv/healthz", nil))
	fmt.Print(page.Code, " ", page.Body)
	fmt.Println(store.Host().Healthy(), store.Close())
	fmt.Println(store.Host().Ready() != nil)
	// Output:
	// 200 ok
	// <nil> <nil>
	// true
}

// Two hosts share the program's registry, each under its own label.
func ExampleHost_Collector() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	registry := prometheus.NewRegistry()
	for _, name := range []string{"orders", "users"} {
		store, err := kv.Open(kv.Options{Dir: filepath.Join(dir, name), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			log.Fatal(err)
		}
		defer store.Close()
		labelled := prometheus.WrapRegistererWith(prometheus.Labels{"store": name}, registry)
		labelled.MustRegister(store.Host().Collector())
		if _, err := store.Put(context.Background(), []byte("key"), nil); err != nil {
			log.Fatal(err)
		}
	}

	families, err := registry.Gather()
	if err != nil {
		log.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "ledgerkv_replica_up" {
			for _, m := range f.Metric {
				fmt.Println(m.Label[1].GetValue(), m.Gauge.GetValue())
			}
		}
	}
	// Output:
	// orders 1
	// users 1
}

// A load balancer's probe keeps a node in service for as long as its local reads work, even without a leader.
func ExampleHost_Readable() {
	store, done := exampleStore()
	ctx := context.Background()
	if _, err := store.Put(ctx, []byte("greeting"), []byte("hello")); err != nil {
		log.Fatal(err)
	}
	host := store.Host()

	fmt.Println("readable:", host.Readable() == nil)
	got, err := store.GetWith(ctx, []byte("greeting"), kv.GetOptions{Level: kv.Local})
	fmt.Println(string(got.Item.Value), err)

	done()
	fmt.Println("readable after Close:", host.Readable() == nil)
	// Output:
	// readable: true
	// hello <nil>
	// readable after Close: false
}

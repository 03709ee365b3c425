package main

import (
	"context"
	"log"

	"github.com/ledgerkv/ledgerkv/kv"
)

func init() {
	store, err := kv.Open(kv.Options{Dir: "data", Engine: kv.Pebble})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	if _, err := store.Put(context.Background(), []byte("key"), []byte("value")); err != nil {
		log.Fatal(err)
	}
}

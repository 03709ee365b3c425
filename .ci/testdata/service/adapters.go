package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"

	"filippo.io/age"
	"github.com/ThreeDotsLabs/watermill/message"

	_ "github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive/remote"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	_ "github.com/ledgerkv/ledgerkv/kv/etcd/importer"
	_ "github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream/watermill"
)

// init uses Pebble and each nested module once, before the README's program runs. It uses that program's must.
func init() {
	store := must(kv.Open(kv.Options{Dir: "adapters", Engine: kv.Pebble}))
	defer store.Close()

	check(watermill.NewPublisher(store).Publish("orders", message.NewMessage("17", nil)))

	encrypt, _, err := remote.Encrypt(must(age.GenerateHybridIdentity()).Recipient().String())
	check(err)
	must(encrypt([]byte("orders")))

	server := must(etcd.New(etcd.Options{Store: store}))
	defer server.Close()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go server.Serve(listener)
	put := strings.NewReader(`{"key": "a2V5", "value": "dmFsdWU="}`) // "key" and "value" in base64
	response := must(http.Post("http://"+listener.Addr().String()+"/v3/kv/put", "application/json", put))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s: %s", response.Status, must(io.ReadAll(response.Body)))
	}
	fmt.Printf("%s ", must(store.Get(context.Background(), []byte("key"))).Value)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

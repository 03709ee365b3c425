// This program serves etcd's API on an embedded store, using only the API of release 0.2.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	store := must(kv.Open(kv.Options{Dir: "data"}))
	defer store.Close()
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
	fmt.Println(string(must(store.Get(context.Background(), []byte("key"))).Value))
}

// Command readme is the program in the repository's README. Its tests have the README's further steps.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type Order struct{ Quantity int }

var orders = table.New[string, Order]("orders")

func main() {
	ctx := context.Background()
	store, err := kv.Open(kv.Options{Dir: "data"})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	if err := orders.On(store).Put(ctx, "17", Order{Quantity: 8}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(orders.On(store).Get(ctx, "17")) // {8} <nil>
}

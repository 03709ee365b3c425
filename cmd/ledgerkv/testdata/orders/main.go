// Orders is the service of TestRollback, which is built once with a released library and once with this one.
// It checks the orders below -from, and then places those up to -to.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type order struct {
	ID          int
	Owner, Note string
	Placed      time.Time
}

var (
	orders  = table.New[int, order]("orders")
	byOwner = table.Index(orders, "owner", func(o order) string { return o.Owner })
)

// run is the program's work. A flag of customers.go replaces it.
var run = placeOrders

var (
	from = flag.Int("from", 0, "the number of existing orders")
	to   = flag.Int("to", 0, "the number of orders afterwards")
)

// newOrder returns a row that is much larger than its message, so that the messages hold back the log.
func newOrder(id int) order {
	return order{ID: id, Owner: "ann", Note: strings.Repeat("n", 8<<10), Placed: time.Unix(int64(id), 1).UTC()}
}

func main() {
	endpoints := flag.String("endpoints", "", "the nodes' client addresses")
	flag.Parse()
	c, err := client.Open(client.Options{Endpoints: strings.Split(*endpoints, ",")})
	check(err)
	defer c.Close()
	run(context.Background(), c)
}

func placeOrders(ctx context.Context, c *client.Client) {
	if *from > 0 {
		verify(ctx, c, *from)
	}
	for id := *from; id < *to; id++ {
		check(client.Update(ctx, c, func(tx *client.Tx) error {
			tx.Append("placed", fmt.Append(nil, id))
			return orders.Create(tx, id, newOrder(id))
		}))
	}
}

func verify(ctx context.Context, c *client.Client, count int) {
	rows := 0
	for got, err := range byOwner.All(ctx, c, "ann") {
		check(err)
		got.Placed = got.Placed.UTC()
		if got != newOrder(rows) {
			log.Fatalf("expected order %d, found %.40v", rows, got)
		}
		rows++
	}
	page, err := c.ReadStream(ctx, "placed", model.StreamReadOptions{})
	check(err)
	if rows != count || len(page.Messages) != count {
		log.Fatalf("expected %d orders, found %d rows and %d messages", count, rows, len(page.Messages))
	}
	for id, m := range page.Messages {
		if string(m.Body) != fmt.Sprint(id) {
			log.Fatalf("expected message %d, found %q", id, m.Body)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

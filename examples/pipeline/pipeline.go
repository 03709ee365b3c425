package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// Order is a message of the stream "orders".
type Order struct {
	ID, Customer string
	Cents        int64
}

// Invoice is a message of the stream "invoices".
type Invoice struct {
	Order
	Number uint64
}

// place stores an order and publishes it, or does neither. Repeating it has no effect.
func place(ctx context.Context, db kv.DB, order Order) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		key := []byte("order/" + order.ID)
		if _, err := tx.Get(key); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		body, err := json.Marshal(order)
		tx.Put(key, []byte("placed"))
		tx.Append("orders", body)
		return err
	})
}

// bill charges the customer of an order, and publishes the invoice. It does not check for duplicates,
// because its transaction also advances the consumer.
func bill(tx *kv.Tx, msg stream.Message) error {
	var order Order
	if err := json.Unmarshal(msg.Body, &order); err != nil {
		return err
	}
	body, err := json.Marshal(Invoice{Order: order, Number: msg.Offset + 1})
	tx.Put([]byte("order/"+order.ID), []byte("billed"))
	tx.Add([]byte("owed/"+order.Customer), order.Cents)
	tx.Append("invoices", body)
	return err
}

// notify puts a line for each invoice into the inbox of its customer, which is a stream too.
func notify(tx *kv.Tx, batch []stream.Message) error {
	for _, msg := range batch {
		var invoice Invoice
		if err := json.Unmarshal(msg.Body, &invoice); err != nil {
			return err
		}
		tx.Append("inbox/"+invoice.Customer,
			fmt.Appendf(nil, "invoice %d: %d cents for order %s", invoice.Number, invoice.Cents, invoice.ID))
	}
	return nil
}

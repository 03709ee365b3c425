//go:build unix

package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var killFor = flag.Duration("kill-for", 0, "how long to go on after the first kill and the first pause")

// serveVariable makes the test binary run the service.
const serveVariable = "PIPELINE_TEST_SERVE"

// patience limits each wait for a condition.
const patience = time.Minute

func TestMain(m *testing.M) {
	if os.Getenv(serveVariable) == "" {
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // It ends with the test's process.
		os.Exit(1)
	}()
	main()
}

func replica(config kvtest.ProcessConfig) *exec.Cmd {
	peers := ""
	for _, peer := range config.Peers {
		peers += fmt.Sprint(peer.ID, "=", peer.Address, " ")
	}
	program, err := os.Executable()
	cmd := exec.Command(program, "-node", string(config.ID), "-peers", peers, "-client", config.Client, "-order-every", "0")
	cmd.Dir, cmd.Env = filepath.Dir(config.Dir), append(os.Environ(), serveVariable+"=1")
	if err == nil {
		_, err = cmd.StdinPipe()
	}
	cmd.Err = err
	return cmd
}

// placeOrders places orders for four customers until stop is called, which returns them by customer.
// It repeats each order until the store has accepted it.
func placeOrders(t *testing.T, db kv.DB) (stop func() [][]Order) {
	var stopped atomic.Bool
	var customers sync.WaitGroup
	pause := tier.Pick(100*time.Millisecond, 10*time.Millisecond)
	placed := make([][]Order, 4)
	for c := range placed {
		customers.Go(func() {
			for deadline := time.Now().Add(patience); ; time.Sleep(pause) {
				n := len(placed[c])
				order := Order{ID: fmt.Sprint(c, "-", n), Customer: fmt.Sprint("customer", c), Cents: int64(1 + n%100)}
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
				err := place(ctx, db, order)
				cancel()
				if err == nil {
					placed[c], deadline = append(placed[c], order), time.Now().Add(patience)
				}
				if err == nil && stopped.Load() || !assert.True(t, time.Now().Before(deadline), "placing: %v", err) {
					return
				}
			}
		})
	}
	return func() [][]Order {
		stopped.Store(true)
		customers.Wait()
		return placed
	}
}

// await returns the only consumer of a stream once a condition holds for it.
func await(t *testing.T, db kv.DB, name, what string, holds func(stream.ConsumerInfo) bool) stream.ConsumerInfo {
	t.Helper()
	var consumer stream.ConsumerInfo
	var err error
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "timeout until %s: %+v, %v", what, consumer, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		for consumer, err = range stream.Consumers(ctx, db, name) {
		}
		if cancel(); err == nil && consumer.Name != "" && holds(consumer) {
			return consumer
		}
	}
}

// messages returns all messages of a stream.
func messages(t *testing.T, db kv.DB, name string) (all []stream.Message) {
	for {
		page, err := db.ReadStream(t.Context(), name, kv.StreamReadOptions{Offset: uint64(len(all))})
		require.NoError(t, err)
		if all = append(all, page.Messages...); len(page.Messages) == 0 {
			return all
		}
	}
}

// interruptBilling applies a fault to the replica that is billing, and returns that replica once another
// one has billed an order.
func interruptBilling(t *testing.T, replicas *kvtest.Processes, db kv.DB, fault func(int)) (victim int) {
	before := await(t, db, "orders", "billing runs", func(c stream.ConsumerInfo) bool { return c.Active != "" && c.Offset > 0 })
	for string(replicas.ID(victim)) != before.Active {
		victim++
	}
	fault(victim)
	other := await(t, db, "orders", "another replica takes over", func(c stream.ConsumerInfo) bool {
		return c.Active != "" && c.Active != before.Active
	})
	await(t, db, "orders", "billing continues", func(c stream.ConsumerInfo) bool { return c.Offset > other.Offset })
	return victim
}

func TestEveryOrderIsBilledOnceWhenProcessesAreKilledAndPaused(t *testing.T) {
	replicas := kvtest.NewProcesses(t, 3, kvtest.ProcessOptions{Command: replica})
	db := replicas.Client()
	stop := placeOrders(t, db)
	defer stop()
	rounds := 0
	for end := time.Now().Add(*killFor); ; time.Sleep(rand.N(time.Second)) {
		interruptBilling(t, replicas, db, replicas.Pause)
		replicas.Heal()
		replicas.Restart(interruptBilling(t, replicas, db, replicas.Crash))
		if rounds++; time.Now().After(end) || t.Failed() {
			break
		}
		// Short faults end before a takeover. The leader of the store need not be billing.
		replicas.Pause(replicas.Leader())
		time.Sleep(rand.N(1500 * time.Millisecond))
		replicas.Heal()
		leader := replicas.Leader()
		replicas.Crash(leader)
		replicas.Restart(leader)
	}
	placed := stop()
	for _, name := range []string{"orders", "invoices"} {
		done := await(t, db, name, "the consumer catches up", func(c stream.ConsumerInfo) bool { return c.Lag == 0 })
		require.Zero(t, done.Skipped)
		require.Zero(t, done.Dead)
		t.Logf("%d %s in %d rounds of faults", done.Offset, name, rounds)
	}
	requireBilledOnce(t, db, placed)
}

// requireBilledOnce checks that each customer has one invoice and one notification for each order, in
// the order of placing them, and owes their sum.
func requireBilledOnce(t *testing.T, db kv.DB, placed [][]Order) {
	invoices := map[string][]Invoice{}
	for i, msg := range messages(t, db, "invoices") {
		var invoice Invoice
		require.NoError(t, json.Unmarshal(msg.Body, &invoice))
		require.EqualValues(t, i+1, invoice.Number)
		invoices[invoice.Customer] = append(invoices[invoice.Customer], invoice)
	}
	for _, orders := range placed {
		customer, sum := orders[0].Customer, int64(0)
		inbox := messages(t, db, "inbox/"+customer)
		require.Equal(t, len(orders), len(invoices[customer]), "invoices of %s", customer)
		require.Equal(t, len(orders), len(inbox), "notifications of %s", customer)
		for i, order := range orders {
			require.Equal(t, order, invoices[customer][i].Order)
			require.Regexp(t, " order "+order.ID+"$", string(inbox[i].Body))
			sum += order.Cents
		}
		owed, err := db.Get(t.Context(), []byte("owed/"+customer))
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(sum), string(owed.Value))
	}
}

package main

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// Routes spread clients over the live brokers: partition n goes to Brokers[n % len(Brokers)].
type Routes struct {
	// Epoch is higher for each new controller.
	Epoch   coord.Token
	Brokers []string
}

var routes = table.New[string, Routes]("routes")

const (
	brokersPrefix = "brokers/"
	brokerTTL     = 5 * time.Second
)

// Routes returns what the controller has last published.
func (b Broker) Routes(ctx context.Context) (Routes, error) {
	return routes.On(b.db).Get(ctx, "current")
}

// Run keeps the broker registered, and lets it campaign for controller, until ctx ends or the store closes.
func (b Broker) Run(ctx context.Context, address string) error {
	var registration sync.WaitGroup
	defer registration.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	registration.Go(func() {
		for {
			err := b.register(ctx, address)
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
				log.Print("registering again: ", err)
			}
		}
	})
	return coord.WhileLeader(ctx, b.db, "controller", func(ctx context.Context, epoch coord.Token) {
		err := b.control(ctx, epoch)
		if ctx.Err() == nil {
			log.Print("resigning as controller: ", err)
		}
	})
}

// register lists the broker until ctx ends or its lease is lost.
func (b Broker) register(ctx context.Context, address string) error {
	session, err := coord.NewSession(ctx, b.db, coord.SessionOptions{TTL: brokerTTL})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = session.Close(ctx) // If this fails, the lease expires.
	}()
	_, err = session.PutWith(ctx, []byte(brokersPrefix+address), []byte(address), kv.PutOptions{Lease: session.ID()})
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-session.Done():
		return session.Err()
	}
}

// control publishes the routes whenever a broker comes or goes.
func (b Broker) control(ctx context.Context, epoch coord.Token) error {
	for _, err := range b.db.Watch(ctx, kv.WatchOptions{Prefix: []byte(brokersPrefix), Initial: true}) {
		if err != nil {
			return err
		}
		if err := b.publishRoutes(ctx, epoch); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (b Broker) publishRoutes(ctx context.Context, epoch coord.Token) error {
	next := Routes{Epoch: epoch}
	for item, err := range coord.All(ctx, b.db, kv.RangeOptions{Prefix: []byte(brokersPrefix)}) {
		if err != nil {
			return err
		}
		next.Brokers = append(next.Brokers, string(item.Value))
	}
	return kv.Update(ctx, b.db, func(tx *kv.Tx) error {
		tx.Require(coord.Fence(ctx)) // A paused controller may not know that it has been replaced.
		routes.Put(tx, "current", next)
		return nil
	})
}

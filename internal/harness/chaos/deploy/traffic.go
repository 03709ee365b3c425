package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// trafficInterval is the time between two requests of a recipe's load.
const trafficInterval = 100 * time.Millisecond

// shop stores the item of each order. Its methods are called concurrently.
type shop interface {
	put(ctx context.Context, address, id, item string) error
	// get returns "" if there is no such order.
	get(ctx context.Context, address, id string) (string, error)
}

// traffic is the load on a recipe. It sends requests at a fixed rate, and repeats none.
type traffic struct {
	shop  shop
	meter meter
	// entries are the addresses that get the requests in turn. Until they are set, none is sent.
	entries atomic.Pointer[[]string]
	lastID  atomic.Int64

	// mu is needed only while a step runs.
	mu           sync.Mutex
	acknowledged []placed
	// earlier is how many of them are from before the last step.
	earlier int
}

// placed is an order whose item is its ID with padding.
type placed struct{ id, padding int }

func (p placed) key() string { return strconv.Itoa(p.id) }

func (p placed) item() string { return p.key() + strings.Repeat("x", p.padding) }

func (t *traffic) recent() []placed { return t.acknowledged[t.earlier:] }

// during runs a step under load, and until a request that was sent after it is acknowledged.
func (t *traffic) during(ctx context.Context, next recipeStep) (result, error) {
	t.earlier = len(t.acknowledged)
	t.meter.begin(next.name, time.Now())
	sending, stop := context.WithCancel(ctx)
	var requests sync.WaitGroup
	var lastServed atomic.Int64 // the ID of a request that was acknowledged lately
	requests.Go(func() {
		for clock.Sleep(sending, trafficInterval) == nil {
			if t.entries.Load() != nil {
				requests.Go(func() {
					if id, err := t.send(ctx, 0); err == nil {
						lastServed.Store(id)
					}
				})
			}
		}
	})
	err := next.run(ctx)
	if err == nil {
		// The platform may need a moment to send requests to the ready replicas, and to no others.
		wanted := t.lastID.Load() + int64(2*time.Second/trafficInterval)
		err = await(ctx, readyLimit, "the replicas are ready, but serve no requests", func(context.Context) error {
			if lastServed.Load() < wanted {
				return errors.New("none was acknowledged")
			}
			return nil
		})
	}
	ended := time.Now()
	stop()
	requests.Wait()
	seen := t.meter.read(ended)
	if seen.Failed > 0 && !next.outage {
		err = errors.Join(err, fmt.Errorf("%d requests failed, the first %w", seen.Failed, seen.firstFailure))
	}
	return seen, err
}

// send places an order, and returns its ID.
func (t *traffic) send(ctx context.Context, padding int) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	id := t.lastID.Add(1)
	order := placed{int(id), padding}
	entries := *t.entries.Load()
	sent := time.Now()
	if err := t.shop.put(ctx, entries[order.id%len(entries)], order.key(), order.item()); err != nil {
		t.meter.failed(fmt.Errorf("sent at %s: %w", sent.Format(time.StampMilli), err))
		return id, err
	}
	t.meter.acknowledged(sent, time.Now())
	t.mu.Lock()
	defer t.mu.Unlock()
	t.acknowledged = append(t.acknowledged, order)
	return id, nil
}

// fill is a step that places large orders, one after another.
func (t *traffic) fill(count, size int) recipeStep {
	return recipeStep{name: "fill", run: func(ctx context.Context) error {
		for range count {
			if _, err := t.send(ctx, size); err != nil {
				return err
			}
		}
		return nil
	}}
}

// verify returns an error unless the replica at the address has the orders.
func (t *traffic) verify(ctx context.Context, address string, orders []placed) error {
	var lost []int
	for _, order := range orders {
		item, err := t.shop.get(ctx, address, order.key())
		if err != nil {
			return fmt.Errorf("after the step: %w", err)
		}
		if item != order.item() {
			lost = append(lost, order.id)
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("%s has lost %d of %d acknowledged orders, the first is %d",
			address, len(lost), len(orders), lost[0])
	}
	return nil
}

// guideShop is the guide's service.
type guideShop struct{}

var (
	// Each write has a connection of its own, so the platform chooses its replica, and net/http can't repeat it.
	writeClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	readClient  = &http.Client{Transport: &http.Transport{IdleConnTimeout: time.Second}, Timeout: callTimeout}
)

func (guideShop) put(ctx context.Context, address, id, item string) error {
	_, err := fetch(ctx, writeClient, "PUT", address+"/orders/"+id, url.Values{"item": {item}})
	return err
}

func (guideShop) get(ctx context.Context, address, id string) (string, error) {
	var order struct{ Item string }
	err := fetchJSON(ctx, address+"/orders/"+id, &order)
	if hasStatus(err, http.StatusNotFound) {
		return "", nil
	}
	return order.Item, err
}

// serverShop is a cluster of servers, with one client for the whole run. That client chooses the node.
type serverShop struct{ client *client.Client }

func (s *serverShop) put(ctx context.Context, _, id, item string) error {
	_, err := s.client.Put(ctx, []byte(id), []byte(item))
	return err
}

func (s *serverShop) get(ctx context.Context, _, id string) (string, error) {
	item, err := s.client.Get(ctx, []byte(id))
	if errors.Is(err, client.ErrNotFound) {
		return "", nil
	}
	return string(item.Value), err
}

// fetch sends a form to a host and path, and returns the body of a response with the status 200.
func fetch(ctx context.Context, c *http.Client, method, target string, form url.Values) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+target, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = statusError{response.StatusCode, string(body)}
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, target, err)
	}
	return body, nil
}

func fetchJSON(ctx context.Context, target string, result any) error {
	body, err := fetch(ctx, readClient, "GET", target, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, result)
}

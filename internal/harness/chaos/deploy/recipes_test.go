package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeShop refuses writes while down is set.
type fakeShop struct {
	mu    sync.Mutex
	down  bool
	items map[string]string
}

func (s *fakeShop) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *fakeShop) put(_ context.Context, _, id, item string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down {
		return errors.New("down")
	}
	s.items[id] = item
	return nil
}

func (s *fakeShop) get(_ context.Context, _, id string) (string, error) { return s.items[id], nil }

func TestARecipeFailsForFailedRequestsAndLostOrders(t *testing.T) {
	interrupt := func(s *fakeShop) {
		s.change(func() { s.down = true })
		time.Sleep(3 * time.Second)
		s.change(func() { s.down = false })
	}
	for _, c := range []struct {
		act     func(*fakeShop)
		outage  bool
		problem string
	}{
		{interrupt, true, ""},
		{interrupt, false, "requests failed"},
		{func(s *fakeShop) { s.change(func() { s.down = true }) }, true, "serve no requests"},
		{func(s *fakeShop) { s.change(func() { delete(s.items, "7") }) }, true, "has lost 1 of"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeShop{items: map[string]string{}}
			addresses := []string{"replica"}
			r := recipe{traffic: &traffic{shop: s}, check: func(context.Context) ([]string, error) { return addresses, nil }}
			r.traffic.entries.Store(&addresses)
			r.steps = []recipeStep{
				{name: "start", run: func(context.Context) error { return nil }},
				{name: "act", outage: c.outage, run: func(context.Context) error {
					c.act(s)
					return nil
				}},
			}
			results, err := r.run(t.Context())
			if (err == nil) != (c.problem == "") || (err != nil && !strings.Contains(err.Error(), c.problem)) {
				t.Errorf("expected %q, found %v", c.problem, err)
			}
			if err == nil && results[1].Pause < 3*time.Second {
				t.Errorf("expected a pause of 3 s, found %v", results[1].Pause)
			}
		})
	}
}

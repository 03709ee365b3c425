package fsm_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

type Counter struct{ N int64 }

func (c *Counter) Apply(e fsm.Entry) ([]byte, error) {
	delta, err := strconv.ParseInt(string(e.Body), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", fsm.ErrRejected, err) // any other error stops the replica
	}
	c.N += delta
	return strconv.AppendInt(nil, c.N, 10), nil
}

func (c *Counter) Snapshot(w io.Writer) error { return json.NewEncoder(w).Encode(c) }
func (c *Counter) Restore(r io.Reader) error  { return json.NewDecoder(r).Decode(c) }

func (c *Counter) Freeze() func(io.Writer) error {
	frozen := *c // a machine with a map would call maps.Clone
	return frozen.Snapshot
}

func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "ledgerkv")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	group := kv.MachineGroup(2, "counter", fsm.Factory(func() *Counter { return new(Counter) }))
	store, err := kv.Open(kv.Options{Dir: dir, Groups: []kv.GroupOptions{group}})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	counter, err := fsm.Attach[*Counter](store.Host().Group("counter"))
	if err != nil {
		log.Fatal(err)
	}

	result, err := counter.Propose(ctx, []byte("5"))
	fmt.Println(string(result), err) // 5 <nil>

	_, err = counter.Propose(ctx, []byte("five"))
	fmt.Println(errors.Is(err, fsm.ErrRejected)) // true

	var n int64
	err = counter.Read(ctx, func(c *Counter) error {
		n = c.N // copy what you need; don't keep c
		return nil
	})
	fmt.Println(n, err) // 5 <nil>

	err = counter.ReadLocal(ctx, func(c *Counter) error {
		n = c.N
		return nil
	})
	fmt.Println(n, err)
	// Output:
	// 5 <nil>
	// true
	// 5 <nil>
	// 5 <nil>
}

func TestCounterSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			group := kv.MachineGroup(3, "counter", fsm.Factory(func() *Counter { return new(Counter) }))
			group.SegmentSize, group.ImageEveryEntries = 1<<20, 2 // small files, and frequent snapshots
			opts.Groups = append(opts.Groups, group)
		}})
		for i := range 3 {
			counter, err := fsm.Attach[*Counter](c.Host(i).Group("counter")) // again after each restart
			if err != nil {
				t.Fatal(err)
			}
			if result, err := counter.Propose(t.Context(), []byte("1")); string(result) != strconv.Itoa(i+1) {
				t.Fatalf("proposal %d returned %q, %v", i+1, result, err)
			}
			c.Crash(i)
			c.Restart(i)
			c.LeaderOf("counter") // a proposal during the election could be uncertain
		}
	})
}

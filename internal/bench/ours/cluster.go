package ours

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/bench/delay"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/benchclient"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/secure"
)

// cluster is a set of members, in this process and in others, and the means to call them.
type cluster struct {
	system string
	shape  load.Shape
	// clients is the number of clients in a remote shape.
	clients  int
	seats    []*memberSlot
	reserved []*testproc.Reservation
	relays   []*delay.Relay
	// identity is the clients' TLS identity, or nil without TLS.
	identity *secure.Identity
	calls    interface {
		Do(ctx context.Context, op *load.Op) (load.Done, error)
		store(ctx context.Context, worker int) (store, error)
		close() error
	}
	sessions sessions
	// streamBuffers has each caller's *kv.StreamBuffer, by its number.
	streamBuffers sync.Map
}

// memberSlot is the slot for a member, which may be running or stopped.
type memberSlot struct {
	spec spec
	// apart is true if the member runs in its own process.
	apart bool
	local atomic.Pointer[member]

	mu      sync.Mutex
	process *load.Process
	gone    uint64 // flushes of earlier members in this slot
}

// start opens all members and waits until they accept operations.
func (c *cluster) start(ctx context.Context, overPorts bool) error {
	errs := make([]error, len(c.seats))
	var starts sync.WaitGroup
	for i, s := range c.seats {
		starts.Go(func() { errs[i] = s.start(ctx, c.system) })
	}
	starts.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if !overPorts {
		if err := c.leadHere(ctx); err != nil {
			return err
		}
		e, err := embed(ctx, c.seats)
		c.calls = e
		return err
	}
	if err := c.awaitLeader(ctx); err != nil {
		return err
	}
	r, err := benchclient.Dial(client.Options{Endpoints: c.endpoints(), TLS: c.identity}, c.clients, groupName(true, 0))
	if err == nil {
		c.calls = remote{r}
	}
	return err
}

func (c *cluster) endpoints() []string {
	var out []string
	for _, p := range c.seats[0].spec.Peers {
		out = append(out, p.Client)
	}
	return out
}

// awaitLeader waits until a member reports that it leads group 0.
func (c *cluster) awaitLeader(ctx context.Context) error {
	_, err := poll(ctx, func() (int, bool) {
		leader, err := c.Leader(ctx)
		return leader, err == nil
	})
	return err
}

// leadHere transfers the leadership of group 0 to the member in this process, for shapes in which
// the others run in their own processes.
func (c *cluster) leadHere(ctx context.Context) error {
	if c.shape != load.ThreeProcesses {
		return nil
	}
	if err := c.awaitLeader(ctx); err != nil {
		return err
	}
	asker, err := client.Open(client.Options{Endpoints: c.endpoints()})
	if err != nil {
		return err
	}
	defer asker.Close()
	here := c.seats[0].local.Load()
	_, err = poll(ctx, func() (struct{}, bool) {
		if here.groups[0].Role().Ready {
			return struct{}{}, true
		}
		_ = asker.Transfer(ctx, here.groups[0].Name(), here.spec.ID) // a failure is retried until ctx is done
		return struct{}{}, here.groups[0].Role().Ready
	})
	return err
}

// poll calls ask every few milliseconds, until it returns true or ctx is done.
func poll[T any](ctx context.Context, ask func() (T, bool)) (T, error) {
	t := time.NewTicker(2 * time.Millisecond)
	defer t.Stop()
	for {
		if answer, ok := ask(); ok {
			return answer, nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			var none T
			return none, ctx.Err()
		}
	}
}

// start opens the slot's member, in this process or in its own.
func (s *memberSlot) start(ctx context.Context, system string) error {
	if !s.apart {
		m, err := openMember(s.spec)
		if err == nil {
			s.local.Store(m)
		}
		return err
	}
	text, err := json.Marshal(s.spec)
	if err != nil {
		return fmt.Errorf("ours: %w", err)
	}
	p, err := load.Spawn(ctx, system, string(text))
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process = p
	return nil
}

// stop closes the member of a slot cleanly.
func (s *memberSlot) stop(ctx context.Context) error {
	if m := s.local.Swap(nil); m != nil {
		defer s.remember(m.fs.flushes.Load())
		return m.close()
	}
	if p := s.take(); p != nil {
		return p.Stop(ctx)
	}
	return nil
}

// take removes the process from the slot and returns it.
func (s *memberSlot) take() *load.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.process
	s.process = nil
	return p
}

func (s *memberSlot) remember(flushes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone += flushes
}

// answerTimeout is how long a member in its own process may take to answer. A frozen one never does.
const answerTimeout = 500 * time.Millisecond

// ask sends a question to a member in its own process.
func (s *memberSlot) ask(ctx context.Context, question string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return s.await(ctx, question)
}

// await is like ask, but waits for the answer until ctx is done.
func (s *memberSlot) await(ctx context.Context, question string) (string, error) {
	s.mu.Lock()
	p := s.process
	s.mu.Unlock()
	if p == nil {
		return "", errors.New("ours: the member is not running")
	}
	return p.Ask(ctx, question)
}

func (s *memberSlot) askNumber(ctx context.Context, question string) (uint64, error) {
	answer, err := s.ask(ctx, question)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(answer, 10, 64)
}

// Do performs an operation; see load.Cluster.
func (c *cluster) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	if op.Kind == load.Transfer {
		return c.transfer(ctx, op)
	}
	if op.Kind == load.Lock || op.Kind == load.SessionPut {
		s, err := c.calls.store(ctx, op.Worker)
		if err != nil {
			return load.Done{}, err
		}
		return c.sessions.do(ctx, s, op)
	}
	switch op.Kind {
	case load.StreamAppend, load.PutAppend, load.StreamRead, load.StreamCopy:
		return c.doStream(ctx, op)
	case load.RowPut, load.RowGet, load.RowGetRaw, load.RowGetDecode:
		s, err := c.calls.store(ctx, op.Worker)
		if err != nil {
			return load.Done{}, err
		}
		return doRow(ctx, s, op)
	case load.IndexedPut, load.HandlePut:
		if routed, ok := any(c).(routedPutter); ok {
			return load.Done{Items: 1, Bytes: len(op.Value)}, routed.putRouted(ctx, op)
		}
		return load.Done{}, load.ErrUnsupported
	}
	return c.calls.Do(ctx, op)
}

// routedPutter is a cluster that was built with routes.go.
type routedPutter interface {
	putRouted(ctx context.Context, op *load.Op) error
}

// Flushes counts the flushes of all members; see load.FlushCounter.
func (c *cluster) Flushes() uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var sum uint64
	for _, s := range c.seats {
		if m := s.local.Load(); m != nil {
			sum += m.fs.flushes.Load()
		} else if n, err := s.askNumber(ctx, askFlushes); err == nil {
			sum += n
		}
		s.mu.Lock()
		sum += s.gone
		s.mu.Unlock()
	}
	return sum
}

// Entries returns the commit index of group 0, as far as the members in this process know it.
func (c *cluster) Entries() (index uint64) {
	for _, s := range c.seats {
		if m := s.local.Load(); m != nil {
			index = max(index, uint64(m.groups[0].Committed()))
		}
	}
	return index
}

// PIDs returns the members' process IDs; see load.Processes.
func (c *cluster) PIDs() []int {
	var out []int
	for _, s := range c.seats {
		s.mu.Lock()
		if s.process != nil {
			out = append(out, s.process.PID())
		}
		s.mu.Unlock()
	}
	return out
}

// Close closes the callers' side and then the members, all at once.
func (c *cluster) Close() error {
	errs := make([]error, len(c.seats)+1)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c.sessions.close(ctx)
	if c.calls != nil {
		errs[0] = c.calls.close()
	}
	var stops sync.WaitGroup
	for i, s := range c.seats {
		stops.Go(func() { errs[i+1] = s.stop(ctx) })
	}
	stops.Wait()
	for _, r := range c.relays {
		r.Close()
	}
	for _, r := range c.reserved {
		r.Release()
	}
	return errors.Join(errs...)
}

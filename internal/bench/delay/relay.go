package delay

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// Each direction of a connection holds up to maxChunks reads of up to chunkBytes.
const (
	chunkBytes = 256 << 10
	maxChunks  = 1024
)

// Relay forwards TCP connections to Target, and delays their data.
type Relay struct {
	// Target is a reserved loopback address, on which the node must listen.
	Target string

	oneWay   time.Duration
	listener net.Listener
	reserved *testproc.Reservation
	cancel   context.CancelFunc
	running  sync.WaitGroup
	// partition is nil while all nodes are connected.
	partition atomic.Pointer[partition]
}

// Listen starts a relay on an address. It adds half of roundTrip in each direction.
func Listen(address string, roundTrip time.Duration) (*Relay, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("delay: %w", err)
	}
	reserved, err := testproc.Reserve(1)
	if err != nil {
		_ = listener.Close()
		return nil, fmt.Errorf("delay: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &Relay{Target: testproc.Loopback(reserved.First), oneWay: roundTrip / 2,
		listener: listener, reserved: reserved, cancel: cancel}
	r.running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.running.Go(func() { r.serve(ctx, conn) })
		}
	})
	return r, nil
}

// Close closes all connections, and waits for the relay's goroutines.
func (r *Relay) Close() {
	r.cancel()
	_ = r.listener.Close()
	r.running.Wait()
	r.reserved.Release()
}

// serve forwards a connection until one of its directions ends.
func (r *Relay) serve(ctx context.Context, caller net.Conn) {
	defer caller.Close()
	node, err := new(net.Dialer).DialContext(ctx, "tcp", r.Target)
	if err != nil {
		return
	}
	defer node.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, way := range []struct{ from, to net.Conn }{{caller, node}, {node, caller}} {
		chunks := make(chan chunk, maxChunks)
		r.running.Go(func() { r.receive(ctx, way.from, chunks) })
		r.running.Go(func() {
			defer cancel()
			deliver(ctx, chunks, way.to, r.barrier(ctx, caller.RemoteAddr()))
		})
	}
	<-ctx.Done()
}

// chunk is data on its way.
type chunk struct {
	data []byte
	due  time.Time
}

func (r *Relay) receive(ctx context.Context, from net.Conn, chunks chan<- chunk) {
	defer close(chunks)
	buf := make([]byte, chunkBytes)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		select {
		case chunks <- chunk{bytes.Clone(buf[:n]), time.Now().Add(r.oneWay)}:
		case <-ctx.Done():
			return
		}
	}
}

// deliver writes the chunks when they are due. It calls barrier before each, and before the connection ends.
func deliver(ctx context.Context, chunks <-chan chunk, to net.Conn, barrier func()) {
	defer barrier()
	wait, release := preciseTimer()
	defer release()
	for c := range chunks {
		wait(time.Until(c.due))
		if left := time.Until(c.due); left > 0 {
			select {
			case <-time.After(left):
			case <-ctx.Done():
				return
			}
		}
		barrier()
		if _, err := to.Write(c.data); err != nil {
			return
		}
	}
}

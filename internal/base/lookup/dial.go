package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// stagger is how long one address of a name may take before the next is tried too, as in RFC 8305.
const stagger = 250 * time.Millisecond

// Dial opens a TCP connection to host:port. If ctx ends during the lookup, that continues for the next call.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return System.dial(ctx, address, func(ctx context.Context, address string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "tcp", address)
	})
}

// IsName reports whether an address has a host that is no IP address.
func IsName(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

type connector func(ctx context.Context, address string) (net.Conn, error)

func (t *Table) dial(ctx context.Context, address string, connect connector) (net.Conn, error) {
	if !IsName(address) {
		return connect(ctx, address)
	}
	host, port, _ := net.SplitHostPort(address)
	r := t.Await(ctx, host)
	switch {
	case r.Err != nil && ctx.Err() != nil:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &unanswered{r.Err, ctx.Err()}}
	case r.Err != nil:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: r.Err}
	case len(r.Addresses) == 0:
		return nil, fmt.Errorf("dial tcp: %s has no address", host)
	}
	return connectToAny(ctx, r.Addresses, port, connect)
}

// unanswered is the error of a dial whose context has ended during the lookup. It matches both causes.
type unanswered struct{ lookup, context error }

func (e *unanswered) Error() string   { return e.lookup.Error() }
func (e *unanswered) Unwrap() []error { return []error{e.lookup, e.context} }
func (e *unanswered) Timeout() bool   { return errors.Is(e.context, context.DeadlineExceeded) }

// connectToAny returns the first connection that succeeds, or else the first error.
func connectToAny(ctx context.Context, hosts []string, port string, connect connector) (conn net.Conn, err error) {
	type outcome struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome)
	for running := 0; running > 0 || len(hosts) > 0; {
		var next <-chan time.Time
		if len(hosts) > 0 {
			address := net.JoinHostPort(hosts[0], port)
			hosts = hosts[1:]
			running++
			next = time.After(stagger)
			go func() {
				c, err := connect(ctx, address)
				outcomes <- outcome{c, err}
			}()
		}
		select {
		case <-next:
		case o := <-outcomes:
			running--
			switch {
			case o.err != nil:
				err = cmp.Or(err, o.err)
			case conn != nil:
				_ = o.conn.Close() // It has lost the race, and was never used.
			default:
				conn = o.conn
				hosts = nil
				cancel()
			}
		}
	}
	if conn != nil {
		return conn, nil
	}
	return nil, err
}

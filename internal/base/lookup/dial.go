package lookup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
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
	atHost := func(ctx context.Context, ip string) (net.Conn, error) {
		return connect(ctx, net.JoinHostPort(ip, port))
	}
	return DialFirst(ctx, Interleave(r.Addresses), stagger, atHost, func(unused net.Conn) { _ = unused.Close() })
}

// unanswered is the error of a dial whose context has ended during the lookup. It matches both causes.
type unanswered struct{ lookup, context error }

func (e *unanswered) Error() string   { return e.lookup.Error() }
func (e *unanswered) Unwrap() []error { return []error{e.lookup, e.context} }
func (e *unanswered) Timeout() bool   { return errors.Is(e.context, context.DeadlineExceeded) }

// Interleave returns IP addresses in an order in which the two families take turns, starting with that of the first.
// A time limit or a size limit then leaves addresses of both.
func Interleave(ips []string) (mixed []string) {
	var same, other []string
	for _, ip := range ips {
		if strings.Contains(ip, ":") == strings.Contains(ips[0], ":") {
			same = append(same, ip)
		} else {
			other = append(other, ip)
		}
	}
	for i := range max(len(same), len(other)) {
		if i < len(same) {
			mixed = append(mixed, same[i])
		}
		if i < len(other) {
			mixed = append(mixed, other[i])
		}
	}
	return mixed
}

// DialFirst returns the result of the first dial that succeeds, or else the error of the first address. Each
// address is dialed once the one before it has failed or had its head start, so a silent one costs little. Later
// successes go to discard. DialFirst returns when all dials have ended. REQUIRES: there is at least one address.
func DialFirst[T any](
	ctx context.Context, addresses []string, headStart time.Duration,
	dial func(ctx context.Context, address string) (T, error), discard func(T),
) (first T, err error) {
	type result struct {
		index int
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	started, ended, won := 0, 0, false
	for {
		var next <-chan time.Time
		if i := started; !won && i < len(addresses) {
			go func() {
				value, err := dial(ctx, addresses[i])
				results <- result{i, value, err}
			}()
			started++
			next = time.After(headStart)
		}
		if ended == started {
			return first, err
		}
		select {
		case <-next:
		case r := <-results:
			ended++
			switch {
			case r.err == nil && won:
				discard(r.value)
			case r.err == nil:
				first, err = r.value, nil
				won = true
				cancel()
			case r.index == 0 && !won:
				err = r.err
			}
		}
	}
}

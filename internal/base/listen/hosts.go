package listen

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// Hosts returns the IP addresses at which other machines may reach this one, those of IPv4 first. It returns none
// if the system doesn't list its interfaces.
func Hosts() []string {
	var v4, v6 []string
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		prefix, _ := netip.ParsePrefix(a.String())
		switch ip := prefix.Addr(); {
		case !ip.IsGlobalUnicast():
		case ip.Is4():
			v4 = append(v4, ip.String())
		default:
			v6 = append(v6, ip.String())
		}
	}
	return slices.Concat(v4, v6)
}

// IsWildcard reports whether an address stands for all interfaces, so that no other machine can dial it.
func IsWildcard(address string) bool { return Reachability(address) == AllInterfaces }

// WithHostOf returns an address whose wildcard host is replaced by the host of another address of the same
// machine. It returns "" if that has no host either.
func WithHostOf(address, other string) string {
	if !IsWildcard(address) {
		return address
	}
	if Reachability(other) < ThisMachine {
		return ""
	}
	host, _, _ := net.SplitHostPort(other)
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(host, port)
}

// Dialable returns an address of this machine with its wildcard host replaced by the first of Hosts, or else by the
// loopback address.
func Dialable(address string) string {
	if !IsWildcard(address) {
		return address
	}
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(append(Hosts(), "127.0.0.1")[0], port)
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

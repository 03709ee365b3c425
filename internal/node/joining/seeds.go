package joining

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/secure"
)

// This file turns seeds into addresses, and sends queries to addresses (docs/internals/adr/0018).

// maxSeedAddresses bounds the addresses that all seeds together resolve to: two for each node of a full cluster.
const maxSeedAddresses = 2 * catalog.MaxNodes

// resolver is a Transport that takes the place of DNS.
type resolver interface {
	Resolve(ctx context.Context, address string) ([]string, error)
}

// resolvedSeed is a seed and the addresses at which it is asked.
type resolvedSeed struct {
	seed string
	// addresses is sorted. It holds the seed itself if that is no name, or can't be resolved.
	addresses []string
	// dialable is set if the transport can dial the seed itself, so that it can be a member's address.
	dialable bool
	// cut is set if addresses were left out because of maxSeedAddresses.
	cut bool
	// err is set if DNS has failed, or has not answered yet. took is how slow it is.
	err  error
	took time.Duration
}

func (s resolvedSeed) isResolved() bool { return !slices.Equal(s.addresses, []string{s.seed}) }

// resolve looks up all seeds at once. It does not wait for a slow lookup, whose result a later call returns.
func (js *JoinState) resolve(ctx context.Context, seeds []string) []resolvedSeed {
	return js.resolveWithin(ctx, seeds, lookup.Prompt)
}

// resolveWithin is resolve for a caller that can wait for a name's first lookup.
func (js *JoinState) resolveWithin(ctx context.Context, seeds []string, wait time.Duration) []resolvedSeed {
	n := js.node
	all := make([]resolvedSeed, len(seeds))
	var lookups sync.WaitGroup
	for i, seed := range seeds {
		n.Spawn(&lookups, func() { all[i] = js.resolveSeed(ctx, seed, wait) })
	}
	lookups.Wait()
	left := maxSeedAddresses
	for i := range all {
		s := &all[i]
		if limit := left - (len(all) - 1 - i); len(s.addresses) > limit { // Each later seed keeps an address.
			s.addresses = s.addresses[:limit]
			s.cut = true
		}
		left -= len(s.addresses)
	}
	return all
}

// resolveSeed looks up one seed. If that fails, dialing the seed reports the error.
func (js *JoinState) resolveSeed(ctx context.Context, seed string, wait time.Duration) resolvedSeed {
	s := resolvedSeed{seed: seed, dialable: true}
	var r lookup.Result
	switch t := js.node.Opts.Transport.(type) {
	case nil:
		r = lookUp(ctx, seed, wait)
	case resolver:
		s.dialable = false
		if js.node.Opts.Manual {
			ctx, cancel := context.WithTimeout(ctx, config.QueryTimeouts*js.node.Opts.ElectionTimeout)
			defer cancel()
			r.Addresses, r.Err = t.Resolve(ctx, seed)
		} else {
			r = js.names.Poll(ctx, seed, wait)
		}
	}
	s.took = r.Took
	switch failure, ofDNS := errors.AsType[*net.DNSError](r.Err); {
	case r.Err == nil:
		s.addresses = distinctAddresses(r.Addresses)
	case !ofDNS:
	case failure.IsNotFound && js.node.Opts.Transport != nil: // Its dials may know names that DNS does not.
	default:
		s.err = r.Err
	}
	if len(s.addresses) == 0 {
		s.addresses = []string{seed}
	}
	return s
}

// lookUp returns the addresses that DNS has for a name and port. It returns none for an IP address.
func lookUp(ctx context.Context, address string, wait time.Duration) lookup.Result {
	if !isHostName(address) {
		return lookup.Result{}
	}
	host, port, _ := net.SplitHostPort(address)
	r := lookup.System.Poll(ctx, host, wait)
	ips := r.Addresses
	r.Addresses = nil
	for _, ip := range ips {
		r.Addresses = append(r.Addresses, net.JoinHostPort(ip, port))
	}
	return r
}

// lookupFailure returns the error of the first seed for which DNS has given no addresses, or nil.
func lookupFailure(seeds []resolvedSeed) error {
	for _, s := range seeds {
		if s.err != nil {
			return s.err
		}
	}
	return nil
}

// isHostName reports whether an address has a host that is no IP address.
func isHostName(address string) bool { return lookup.IsName(address) }

// distinctAddresses returns a sorted copy without empty and repeated addresses.
func distinctAddresses(addresses []string) []string {
	all := slices.DeleteFunc(slices.Clone(addresses), func(address string) bool { return address == "" })
	slices.Sort(all)
	return slices.Compact(all)
}

// addressesOf returns the addresses of all seeds, sorted.
func addressesOf(seeds []resolvedSeed) (all []string) {
	for _, s := range seeds {
		all = append(all, s.addresses...)
	}
	return distinctAddresses(all)
}

// isOwnAddress reports whether an IP address and port are those on which this node listens, so that nothing
// can stand between the two.
func (js *JoinState) isOwnAddress(address string) bool {
	n := js.node
	if address == n.Links.Address() || address == n.Links.Addr() {
		return true
	}
	at, err := netip.ParseAddrPort(address)
	listens, listenErr := netip.ParseAddrPort(n.Links.Addr())
	if err != nil || listenErr != nil || !listens.Addr().IsUnspecified() || at.Port() != listens.Port() {
		return false
	}
	local, _ := net.InterfaceAddrs() // Without the list, only a loopback address is known to be local.
	return at.Addr().IsLoopback() || slices.ContainsFunc(local, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == at.Addr()
	})
}

// patience says how long askAll waits for addresses that may be dead. The zero value waits for all.
type patience struct {
	// optional reports whether an address may be given up on once another node of the cluster has answered.
	optional func(address string) bool
	// grace is how much longer than the other addresses an optional one may take.
	grace time.Duration
}

// askAll sends a query to all addresses at once. No answer counts as a temporary refusal.
func (js *JoinState) askAll(ctx context.Context, addresses []string, q joinQuery, p patience) []joinAnswer {
	n := js.node
	query := codec.MustJSON(q)
	answers := make([]joinAnswer, len(addresses))
	timeout := config.QueryTimeouts * n.Opts.ElectionTimeout
	if n.Opts.Manual {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		for i, address := range addresses {
			answers[i] = js.askOne(ctx, address, query)
		}
		return answers
	}
	began := time.Now()
	done := make(chan int)
	awaited := map[int]bool{}
	impatient, cancel := context.WithCancel(context.Background())
	defer cancel()
	for i, address := range addresses {
		optional := p.optional != nil && p.optional(address) && !js.late.isDistant(address)
		if !optional {
			awaited[i] = true
		}
		go func() {
			limited, stop := context.WithTimeout(ctx, timeout)
			if optional {
				answers[i] = js.askOptional(limited, stop, impatient.Done(), address, query)
			} else {
				answers[i] = js.askOne(limited, address, query)
				stop()
			}
			if !optional && answers[i].silent {
				js.late.forget(address)
			}
			done <- i
		}()
	}
	var heard bool
	var giveUp *time.Timer
	for range addresses {
		i := <-done
		delete(awaited, i)
		heard = heard || js.isFromCluster(answers[i])
		if heard && len(awaited) == 0 && giveUp == nil {
			giveUp = time.AfterFunc(time.Since(began)+p.grace, cancel)
		}
	}
	if giveUp != nil {
		giveUp.Stop()
	}
	return answers
}

// askOptional is askOne, but returns when giveUp is closed. The query may then continue; see lateAddresses. It calls
// stop, which ends ctx, when the query is over. Only goroutines that Close waits for may ask optional addresses.
func (js *JoinState) askOptional(
	ctx context.Context, stop func(), giveUp <-chan struct{}, address string, query []byte,
) joinAnswer {
	answer := make(chan joinAnswer, 1)
	js.node.Background(func() {
		defer stop()
		answer <- js.askOne(ctx, address, query)
	})
	select {
	case a := <-answer:
		return a
	case <-giveUp:
	}
	if !js.late.begin(address) {
		stop()
		return <-answer
	}
	js.node.Background(func() { js.late.end(address, !(<-answer).silent) })
	return joinAnswer{Refusal: refusedForNow, Text: address + " has not answered yet", silent: true}
}

func (js *JoinState) askOne(ctx context.Context, address string, query []byte) (a joinAnswer) {
	raw, err := js.node.Links.Transport.(transport.Querier).Query(ctx, address, query)
	if err == nil {
		err = codec.DecodeJSON(raw, maxJoinBytes, &a)
	}
	if err != nil {
		return joinAnswer{
			Refusal: refusedForNow, Text: err.Error(), silent: true,
			timedOut:  ctx.Err() == context.DeadlineExceeded,
			untrusted: errors.As(err, new(*secure.HandshakeError)),
			resolving: errors.Is(err, lookup.ErrPending),
		}
	}
	js.node.split.meet(a.Node, address, a.Cluster, a.Seeds, a.Origin)
	return a
}

// isFromCluster reports whether an answer comes from another node of a cluster that this one may belong to.
func (js *JoinState) isFromCluster(a joinAnswer) bool {
	gate := js.node.identity
	switch {
	case a.Self || len(a.Cluster) == 0:
		return false
	case gate.IsBound():
		return a.Cluster[0] == gate.ClusterFile().ID.String()
	}
	return gate.ExpectedCluster().IsZero() || slices.Contains(a.Cluster, gate.ExpectedCluster().String())
}

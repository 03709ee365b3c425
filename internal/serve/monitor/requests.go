package monitor

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// Port is where a request or a connection arrived.
type Port uint8

// The ports. Embedded stands for a program's calls on its own store. Peer has refusals only.
const (
	Client Port = iota
	Etcd
	Admin
	Embedded
	Peer
)

var portNames = [...]string{"client", "etcd", "admin", "embedded", "peer"}

// String returns the port's label.
func (p Port) String() string { return portNames[p] }

// The operations that the client port doesn't have.
const (
	VerbLogin = rpc.Verb(rpc.Verbs) + iota
	VerbLock
	VerbSnapshot
	VerbMetrics
	VerbProbe
	VerbProfile
	VerbOther
	verbs
)

var verbNames = [verbs]string{0: "unknown", VerbLogin: "login", VerbLock: "lock", VerbSnapshot: "snapshot",
	VerbMetrics: "metrics", VerbProbe: "probe", VerbProfile: "profile", VerbOther: "other"}

// VerbName returns a verb's label.
func VerbName(v rpc.Verb) string {
	if name := verbNames[v]; name != "" {
		return name
	}
	return v.String()
}

// known returns verb, or 0 if the port doesn't have it.
func (p Port) known(verb rpc.Verb) rpc.Verb {
	if verb >= verbs || (p == Client && int(verb) >= rpc.Verbs) {
		return 0
	}
	return verb
}

// requests counts the traffic of all ports.
type requests struct {
	answers  [Peer][verbs][rpc.Codes]atomic.Uint64
	seconds  [Etcd + 1][verbs]histogram
	refusals [Peer + 1]atomic.Uint64
	// calls holds the embedded calls that succeeded or found no key. Such a call may take less than a
	// microsecond, which a counter shared between cores would slow down.
	calls [1 << shardBits]struct {
		ok, notFound [verbs]atomic.Uint64
		_            [64]byte // keeps the next shard off the last cache line
	}

	// clientsRefused counts connections over the client port's limit.
	clientsRefused atomic.Uint64
	// lastFull has the time of each port's last PortFull, or nil.
	lastFull [Admin + 1]atomic.Pointer[time.Time]
}

const shardBits = 5

// shard picks a shard by the address of the caller's stack, so that a goroutine tends to keep its
// shard and concurrent ones tend to differ.
func shard() uint64 {
	var local byte
	return uint64(uintptr(unsafe.Pointer(&local))>>11) * 0x9e3779b97f4a7c15 >> (64 - shardBits)
}

// Request counts an answered request. port must not be Peer.
func (r *requests) Request(port Port, verb rpc.Verb, code rpc.Code) {
	switch verb = port.known(verb); {
	case port == Embedded && code == rpc.CodeOK:
		r.calls[shard()].ok[verb].Add(1)
	case port == Embedded && code == rpc.CodeNotFound:
		r.calls[shard()].notFound[verb].Add(1)
	case int(code) >= rpc.Codes:
		r.answers[port][verb][rpc.CodeFailed].Add(1)
	default:
		r.answers[port][verb][code].Add(1)
	}
}

// Latency records how long a request took. It ignores streams, and ports other than Client and Etcd.
func (r *requests) Latency(port Port, verb rpc.Verb, d time.Duration) {
	if port <= Etcd && !verb.Streams() {
		r.seconds[port][port.known(verb)].observe(bounds[:], d)
	}
}

// Refused counts a caller that a port rejected as unknown or as over a limit.
func (r *requests) Refused(port Port) { r.refusals[port].Add(1) }

// RefusedClient is Refused for a connection over the client port's limit.
func (r *requests) RefusedClient() {
	r.clientsRefused.Add(1)
	r.Refused(Client)
	r.PortFull(Client)
}

// eachCount calls f with the count of every verb and code of a port.
func (r *requests) eachCount(port Port, f func(verb rpc.Verb, code rpc.Code, n uint64)) {
	for verb := range verbs {
		var sharded [rpc.Codes]uint64
		for i := 0; port == Embedded && i < len(r.calls); i++ {
			sharded[rpc.CodeOK] += r.calls[i].ok[verb].Load()
			sharded[rpc.CodeNotFound] += r.calls[i].notFound[verb].Load()
		}
		for code, n := range sharded {
			f(verb, rpc.Code(code), n+r.answers[port][verb][code].Load())
		}
	}
}

// Answered returns the number of answered requests, without those that only monitor the node.
func (r *requests) Answered() (sum uint64) {
	for _, port := range []Port{Client, Etcd, Embedded} {
		r.eachCount(port, func(verb rpc.Verb, _ rpc.Code, n uint64) {
			if verb != rpc.VerbStatus && verb != VerbMetrics {
				sum += n
			}
		})
	}
	return sum
}

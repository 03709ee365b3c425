package testproc

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
)

// Ports come from [firstPort, endPort). That is below the default ephemeral range of every system, so
// no outgoing connection takes the port of a node that is down.
const firstPort, endPort = 10_000, 32_768

// fixedPorts are half-open ranges that programs use without reserving them.
var fixedPorts = [][2]int{
	{10_900, 11_000}, // the broker's defaults
	{27_400, 27_700}, // the addresses in released data
	{30_900, 31_000}, // the broker's sample files
}

// cursor is where the next search begins. It advances, so that a released port is not reused soon.
var cursor struct {
	sync.Mutex
	port int
}

// Reservation is a set of TCP ports on 127.0.0.1 that no other reservation in any process contains.
// It holds the UDP ports of the same numbers as locks. So it lasts while a server restarts, and ends
// with the process. Keep it reachable until Release.
type Reservation struct {
	// First is the lowest port.
	First int

	locks []io.Closer
}

// Reserve reserves n consecutive free ports. For each offset, it also reserves the n ports that are
// higher by that offset.
func Reserve(n int, offsets ...int) (*Reservation, error) {
	cursor.Lock()
	defer cursor.Unlock()
	if cursor.port == 0 {
		cursor.port = firstPort + rand.IntN(endPort-firstPort)
	}
	offsets = append([]int{0}, offsets...)
	var err error
	for range (endPort - firstPort) / n {
		if cursor.port+slices.Max(offsets)+n > endPort {
			cursor.port = firstPort
		}
		r := &Reservation{First: cursor.port}
		cursor.port += n
		err = r.lock(n, offsets)
		if err == nil {
			return r, nil
		}
		r.Release()
	}
	return nil, fmt.Errorf("testproc: expected %d consecutive free ports in [%d, %d): %w", n, firstPort, endPort, err)
}

func (r *Reservation) lock(n int, offsets []int) error {
	for _, offset := range offsets {
		for port := r.First + offset; port < r.First+offset+n; port++ {
			if !allowed(port) {
				return fmt.Errorf("port %d is not for tests", port)
			}
			lock, err := lockPort(port)
			if err != nil {
				return err
			}
			r.locks = append(r.locks, lock)
			if err := Probe(port); err != nil {
				return err
			}
		}
	}
	return nil
}

func allowed(port int) bool {
	return port < endPort &&
		!slices.ContainsFunc(fixedPorts, func(r [2]int) bool { return r[0] <= port && port < r[1] })
}

// Release ends the reservation.
func (r *Reservation) Release() {
	for _, lock := range r.locks {
		lock.Close()
	}
	r.locks = nil
}

// Probe returns an error if a server could not listen on a TCP port of 127.0.0.1.
func Probe(port int) error {
	resume := suspendForks()
	defer resume()
	l, err := net.Listen("tcp", Loopback(port))
	if err != nil {
		return err
	}
	return l.Close()
}

// Ports reserves ports like [Reserve] until the test ends, and returns the first.
func Ports(t testing.TB, n int, offsets ...int) int {
	t.Helper()
	r, err := Reserve(n, offsets...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Release)
	return r.First
}

// Address reserves one port until the test ends, and returns its address.
func Address(t testing.TB) string {
	t.Helper()
	return Loopback(Ports(t, 1))
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

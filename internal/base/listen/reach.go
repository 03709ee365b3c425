package listen

import (
	"cmp"
	"net"
	"slices"
)

// MostReachable returns the most widely reachable address, and the first of equals. An address without a
// port ranks lowest, then one of all interfaces (0.0.0.0), then a loopback address. REQUIRES: there
// is at least one address.
func MostReachable(addresses ...string) string {
	return slices.MaxFunc(addresses, func(a, b string) int { return cmp.Compare(Reachability(a), Reachability(b)) })
}

// Results of Reachability: the address has a wildcard host, works on this machine only, or from other
// machines, too.
const (
	AllInterfaces = 1
	ThisMachine   = 2
	OtherMachines = 3
)

// Reachability ranks an address by how widely it can be reached: 0 without a port; 1 for all interfaces,
// which peers replace by the address that the connection comes from; ThisMachine; OtherMachines.
func Reachability(address string) int {
	host, port, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	switch {
	case err != nil || port == "0":
		return 0
	case host == "" || ip.IsUnspecified():
		return AllInterfaces
	case host == "localhost" || ip.IsLoopback():
		return ThisMachine
	}
	return OtherMachines
}

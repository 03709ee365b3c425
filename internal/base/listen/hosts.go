package listen

import (
	"net"
	"net/netip"
	"slices"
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

package server

import (
	"net"
	"strconv"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

// vipAddress returns the "VIP channel" of an address for clients: the port two below, which
// RocketMQ's dashboard and older Java clients use by default. It returns false if the channel is
// turned off, if the system picks the port, or if the configuration has another use for that port.
func (b *Broker) vipAddress(address string) (string, bool) {
	host, port, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(port)
	if b.config.NoVIPPort || number <= 2 {
		return "", false
	}
	vip := net.JoinHostPort(host, strconv.Itoa(number-2))
	if isPortConfigured(b.config, number-2) {
		b.log.Warn("the VIP port stays closed, because the configuration has another use for it", "address", vip)
		return "", false
	}
	return vip, true
}

// isPortConfigured reports whether the broker, a peer or a name server needs a port. Hosts are not
// compared, as different names may mean the same machine.
func isPortConfigured(c config.Config, port int) bool {
	addresses := append([]string{c.MasterAddress}, c.NameServers...)
	for _, p := range c.Peers {
		addresses = append(addresses, p.Address)
	}
	for _, address := range addresses {
		if _, used, _ := net.SplitHostPort(address); used == strconv.Itoa(port) {
			return true
		}
	}
	return port == c.Port || (port == c.HAPort && c.Role != config.Elected)
}

package server

import (
	"fmt"
	"net"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

// hostOf returns the host at which clients and other brokers reach this broker: the one in the
// configuration file, or else the local address of the network route to the name servers.
func hostOf(c config.Config) (string, error) {
	if c.Host != "" {
		return c.Host, nil
	}
	for _, p := range c.Peers {
		if p.ID == c.Self {
			host, _, err := net.SplitHostPort(p.Address)
			return host, err
		}
	}
	for _, address := range c.NameServers {
		route, err := net.Dial("udp", address) // sends nothing
		if err != nil {
			continue
		}
		defer route.Close()
		return route.LocalAddr().(*net.UDPAddr).IP.String(), nil
	}
	if len(c.NameServers) > 0 {
		return "", fmt.Errorf("no route to the name servers %v: set brokerIP1 to this broker's address for clients",
			c.NameServers)
	}
	return "127.0.0.1", nil
}

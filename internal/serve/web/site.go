package web

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// FromOtherSite reports whether a browser has sent a request for a page of another site. Following a
// link does not count.
func FromOtherSite(r *http.Request) bool {
	if new(http.CrossOriginProtection).Check(r) != nil {
		return true
	}
	site := r.Header.Get("Sec-Fetch-Site")
	other := site == "cross-site" || site == "same-site" // another port is the same site
	return other && r.Header.Get("Sec-Fetch-Dest") != "document"
}

// Hosts are a node's own host names.
type Hosts []string

// HostsOf returns the hosts of addresses of the form host:port. It skips any others.
func HostsOf(addresses ...string) (hosts Hosts) {
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// Match reports whether a request names this node. Under any other name it may come from a site
// that has pointed its DNS record at the node.
func (h Hosts) Match(r *http.Request) bool {
	if r.TLS != nil { // The browser has checked the name.
		return true
	}
	if r.Host == "" { // HTTP/1.0, as from a load balancer. A browser always sends a host.
		return true
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	_, err = netip.ParseAddr(host)
	matches := func(own string) bool { return strings.EqualFold(own, host) }
	return err == nil || matches("localhost") || slices.ContainsFunc(h, matches)
}

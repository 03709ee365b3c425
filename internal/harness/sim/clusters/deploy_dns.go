package clusters

import (
	"context"
	"errors"
	"slices"
	"time"
)

// serviceName is the one seed of all replicas.
const serviceName = "service.test:7412"

// dns has the changes of the service's addresses, the latest last.
type dns []dnsRecord

type dnsRecord struct {
	since     time.Duration
	addresses []string
}

// resolver is the transport of a service's replica.
type resolver struct{ *observer }

// publishAddresses records a change of the addresses.
func (d *deployment) publishAddresses() {
	listed := filter(d.hosts, func(h *host) bool { return !h.off })
	if d.plan.Service.ReadyOnly && slices.ContainsFunc(listed, (*host).serves) {
		listed = filter(listed, (*host).serves)
	}
	same := func(h *host, address string) bool { return h.address() == address }
	if len(d.dns) > 0 && slices.EqualFunc(listed, d.dns[len(d.dns)-1].addresses, same) {
		return
	}
	record := dnsRecord{since: d.now}
	for _, h := range listed {
		record.addresses = append(record.addresses, h.address())
	}
	d.dns = append(d.dns, record)
}

// at returns the addresses of an earlier time.
func (records dns) at(then time.Duration) []string {
	for _, r := range slices.Backward(records) {
		if r.since <= then {
			return slices.Clone(r.addresses)
		}
	}
	return nil
}

// Resolve replaces DNS. Its answers are stale, and under faults also partial or missing.
func (r resolver) Resolve(_ context.Context, address string) ([]string, error) {
	if address != serviceName {
		return []string{address}, nil
	}
	d := r.host.world.deployment
	found := d.dns.at(d.now - d.upTo(d.plan.Service.DNSLag+1))
	if !slices.Equal(found, d.dns.at(d.now)) {
		d.reached[staleAnswer]++
	}
	if !d.calm && d.faultRate > 0 && d.oneIn(3) {
		d.reached[partialAnswer]++
		found = filter(found, func(string) bool { return d.oneIn(2) })
	}
	if len(found) == 0 {
		return nil, errors.New("no such host")
	}
	// Without a witness, empty nodes that DNS shows only each other can't tell that they are not the first.
	if r.host.boundTo == "" && r.host.settings.ClusterID == "" {
		bound := filter(d.replicas(), func(h *host) bool { return h.boundTo != "" })
		if oldest := append(bound, d.hosts...)[0]; !slices.Contains(found, oldest.address()) {
			found = append(found, oldest.address())
		}
	}
	d.random.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	return found, nil
}

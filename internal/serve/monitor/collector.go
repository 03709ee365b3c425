package monitor

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Describe implements prometheus.Collector.
func (m *Monitor) Describe(out chan<- *prometheus.Desc) { describe(families, out) }

func describe(families []family, out chan<- *prometheus.Desc) {
	for _, f := range families {
		out <- f.desc
	}
}

// Collect implements prometheus.Collector. It waits at most a second for stalled replicas.
func (m *Monitor) Collect(out chan<- prometheus.Metric) {
	if n := m.node.Load(); n != nil {
		for _, p := range n.Peers() { // a peer has its series before its first event
			m.peer(p.ID)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusWait)
	defer cancel()
	replicas := m.replicas.all()
	disk := m.measureSpace()
	scans := make([]*call[ConsumerSummary], len(replicas))
	for i := range scans {
		scans[i] = m.scanConsumers(replicas[i])
	}
	at := &scrape{Monitor: m, statuses: statuses(ctx, replicas), cluster: m.cluster(), disk: disk.await(ctx), out: out}
	for i, scan := range scans {
		at.consumers = append(at.consumers, scan.await(ctx))
		at.stores = append(at.stores, storeStats(&at.statuses[i].Group))
	}
	at.usage = m.replicas.usage()
	at.collect(families)
}

func (at *scrape) collect(families []family) {
	for i := range families {
		at.family = &families[i]
		at.family.collect(at)
	}
}

// Status is a group with the state of its replica, which is zero unless the group is open.
type Status struct {
	Group
	replica.Status
	// StatusErr is why the replica did not answer. Status then has only what is known without it.
	StatusErr error
}

// LogBytes returns the size of the retained log of an open group.
func (s *Status) LogBytes() uint64 {
	return uint64(s.Position - min(s.Position, s.Group.Group.Ledger().Base().Position))
}

// statusWait bounds the wait for a replica: a status is needed most when something hangs.
const statusWait = time.Second

// Statuses returns the state of all groups, in the order in which they were added, within a second.
func (m *Monitor) Statuses(ctx context.Context) []Status { return statuses(ctx, m.replicas.all()) }

func statuses(ctx context.Context, replicas []*observed) []Status {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	all := make([]Status, len(replicas))
	var asked sync.WaitGroup
	for i := range all {
		s := &all[i]
		if s.Group = *replicas[i].group.Load(); s.Group.Group != nil {
			asked.Go(func() { s.Status, s.StatusErr = s.Group.Group.Status(ctx) })
		}
	}
	asked.Wait()
	return all
}

// family is a metric with all its series.
type family struct {
	desc    *prometheus.Desc
	kind    prometheus.ValueType
	collect func(*scrape)
}

// metric is newFamily for a name without the prefix "ledgerkv_".
func metric(name, labels, help string, collect func(*scrape)) family {
	return newFamily("ledgerkv_"+name, labels, help, collect)
}

// newFamily returns a family with space-separated labels. It is a counter if its name ends in _total.
// Otherwise it is a gauge, or a histogram if collect adds those.
func newFamily(name, labels, help string, collect func(*scrape)) family {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return family{prometheus.NewDesc(name, help, strings.Fields(labels), nil), kind, collect}
}

// scrape is one call of Collect.
type scrape struct {
	*Monitor
	statuses []Status
	cluster  *node.Cluster
	// consumers are in the order of statuses, with nil for a group that was not scanned.
	consumers []*ConsumerSummary
	// stores are in the order of statuses, with nil for a group that is not a serving store.
	stores []*kvmachine.Stats
	// usage has the stores that are in use.
	usage []*storeUsage
	// disk is nil if the space is unknown.
	disk *space
	// etcd is set in a scrape of an etcd port.
	etcd *etcdScrape
	// family is the one that is being collected.
	family *family
	out    chan<- prometheus.Metric
}

// add adds a series to the current family.
func (at *scrape) add(value float64, labels ...string) {
	at.out <- prometheus.MustNewConstMetric(at.family.desc, at.family.kind, value, validUTF8(labels)...)
}

// addHistogram adds a histogram, in seconds, to the current family.
func (at *scrape) addHistogram(h *histogram, labels ...string) {
	at.addBuckets(h, bounds[:], labels...)
}

// addBuckets is addHistogram for a histogram with other bounds.
func (at *scrape) addBuckets(h *histogram, bounds []time.Duration, labels ...string) {
	count, buckets := uint64(0), make(map[float64]uint64, len(bounds))
	for i, bound := range bounds {
		count += h.buckets[i].Load()
		buckets[bound.Seconds()] = count
	}
	count += h.buckets[len(bounds)].Load()
	sum := float64(h.seconds.Load()) + float64(h.nanos.Load())/float64(time.Second)
	at.out <- prometheus.MustNewConstHistogram(at.family.desc, count, sum, buckets, validUTF8(labels)...)
}

// validUTF8 repairs label values in place. Some come from other nodes, and an invalid one panics.
func validUTF8(labels []string) []string {
	for i := range labels {
		labels[i] = strings.ToValidUTF8(labels[i], "\uFFFD")
	}
	return labels
}

// ofNode returns a family with one series.
func ofNode(name, help string, value func(*Monitor) float64) family {
	return metric(name, "", help, func(at *scrape) { at.add(value(at.Monitor)) })
}

// ofReplicas returns a family with a series for each open group.
func ofReplicas[T ~int | ~uint8 | ~uint16 | ~uint32 | ~uint64](name, help string, value func(*Status) T) family {
	return metric(name, "group", help, func(at *scrape) {
		for _, s := range at.statuses {
			if s.Group.Group != nil {
				at.add(float64(value(&s)), s.Group.Name)
			}
		}
	})
}

// ofFollowers returns a family with a series for each follower of each group that this node leads.
func ofFollowers(name, help string, value func(*raft.PeerStatus) float64) family {
	return metric(name, "group peer", help, func(at *scrape) {
		for _, s := range at.statuses {
			for _, p := range s.Peers {
				at.add(value(&p), s.Group.Name, string(clusterinfo.Label(s.Members.Configuration, p.ID)))
			}
		}
	})
}

// ofGroups returns a family with a series for each group, open or not.
func ofGroups(name, help string, counter func(*groupCounters) *atomic.Uint64) family {
	return metric(name, "group", help, func(at *scrape) {
		for _, s := range at.statuses {
			at.add(float64(counter(at.group(s.Group.ID)).Load()), s.Group.Name)
		}
	})
}

// ofPeers returns a family with a series for each other node.
func ofPeers(name, help string, counter func(*peerCounters) *atomic.Uint64) family {
	return metric(name, "peer", help, func(at *scrape) {
		for id, p := range at.peers.Range {
			if id != at.opts.ID {
				at.add(float64(counter(p.(*peerCounters)).Load()), string(id.(node.NodeID)))
			}
		}
	})
}

package clients

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	// keeper is the only node that is set to keep its whole history. The others must follow its record.
	keeper = 2
	// shortHistory is how long the others would keep theirs.
	shortHistory = 300 * time.Millisecond
	etcdPort     = 2379
)

// memberSettings starts each node with new settings every time, and checks the records of them.
type memberSettings struct {
	run *run

	mu sync.Mutex
	// started has the settings of each start of each node, the current ones last.
	started [3][]kvmachine.MemberSettings
}

// startSettings must be called before the first write, so that every revision is after the records.
func (r *run) startSettings() {
	s := &memberSettings{run: r}
	r.reconfigure = s.configure
	for i := range r.cluster.Size() {
		r.cluster.Restart(i)
	}
	for deadline := time.Now().Add(recoveryTime); s.check(0) < r.cluster.Size(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("seed %d: the members have not recorded their settings within %v", r.seed, recoveryTime)
		}
	}
	r.startEmbedded("checker of settings", func(a *actor) {
		// One node may be impaired until the end. It then neither records nor learns any settings.
		majority, upToDate, calm := a.cluster.Size()/2+1, 0, a.isCalm()
		for i := range a.cluster.Size() {
			if s.check(i) >= majority {
				upToDate++
			}
		}
		if calm && upToDate >= majority {
			a.progressed()
		}
	})
}

func (s *memberSettings) configure(i int, opts *kv.HostOptions) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := len(s.started[i])
	own := kvmachine.MemberSettings{
		Keep:  shortHistory + time.Duration(start),
		Bytes: 1<<20 + uint64(start),
		Etcd:  fmt.Sprintf("%s-%d:%d", opts.Node.ID, start, etcdPort),
	}
	if i == keeper {
		own.Keep = -1
	}
	s.started[i] = append(s.started[i], own)
	opts.Groups[0].KeepHistory, opts.Groups[0].HistoryBytes = own.Keep, own.Bytes
	opts.Frontends = append(opts.Frontends, kv.Frontend{
		Endpoints: []kv.Endpoint{{Name: "etcd", Listener: s.run.cluster.Listen(i, etcdPort), Advertise: own.Etcd}},
		Start:     func(*kv.Host) (kv.FrontendServer, error) { return idleFrontend{}, nil },
	})
}

// check checks the replica of node i. It returns the number of members whose current settings it has.
func (s *memberSettings) check(i int) (current int) {
	r := s.run
	group := r.cluster.Store(i).Group()
	if group.Serving() != nil {
		return 0 // Its machine may be partly filled from a snapshot.
	}
	m := kvmachine.Of(bridge.Group(group))
	if compacted := m.Compacted(); !r.history.mayBeCompacted(compacted) {
		r.failf("%s is compacted to revision %d, although %s keeps its whole history",
			r.cluster.ID(i), compacted, r.cluster.ID(keeper))
	}
	revision := m.Revision() // first: the records must be as new
	recorded := kvmachine.RecordedSettings(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	for member, started := range s.started {
		record := recorded[string(r.cluster.ID(member))]
		switch start := slices.Index(started, record); {
		case start < 0 && revision > 0:
			r.failf("%s has the settings %+v for %s, which was never started with them",
				r.cluster.ID(i), record, r.cluster.ID(member))
		case start == len(started)-1:
			if current++; start > 0 {
				r.reached.add("settings recorded again")
			}
		}
	}
	return current
}

// idleFrontend serves nothing. A host records the address of its etcd port, whatever serves it.
type idleFrontend struct{}

func (idleFrontend) Serve(string, net.Listener) error { return nil }
func (idleFrontend) Update() error                    { return nil }
func (idleFrontend) Shutdown(context.Context) error   { return nil }
func (idleFrontend) Close() error                     { return nil }

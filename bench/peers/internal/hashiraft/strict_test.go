package hashiraft

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// cutTransport can cut a node off while answers are on their way to it.
type cutTransport struct {
	transport
	mu sync.Mutex
	// held, while it is not nil, delays answers until it is closed.
	held chan struct{}
	cut  bool
}

func (t *cutTransport) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse,
) error {
	t.mu.Lock()
	held, cut := t.held, t.cut
	t.mu.Unlock()
	if cut {
		return errors.New("cut off")
	}
	err := t.transport.AppendEntries(id, to, request, response)
	if held != nil {
		<-held
	}
	return err
}

func (t *cutTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *cutTransport) set(held chan struct{}, cut bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held, t.cut = held, cut
}

// startLeader starts three nodes in memory, of which the first leads.
func startLeader(t *testing.T) (*raft.Raft, *strictTransport, *cutTransport) {
	var members raft.Configuration
	var transports [3]*raft.InmemTransport
	for i := range transports {
		var address raft.ServerAddress
		address, transports[i] = raft.NewInmemTransport("")
		members.Servers = append(members.Servers, raft.Server{ID: serverID(i), Address: address})
	}
	start := func(i int, used transport, timeout time.Duration) *raft.Raft {
		for _, other := range transports {
			transports[i].Connect(other.LocalAddr(), other)
		}
		conf := raft.DefaultConfig()
		conf.LocalID, conf.Logger = serverID(i), hclog.NewNullLogger()
		conf.HeartbeatTimeout, conf.ElectionTimeout = timeout, timeout
		store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		require.NoError(t, raft.BootstrapCluster(conf, store, store, snapshots, used, members))
		r, err := raft.NewRaft(conf, &machine{}, store, store, snapshots, used)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, r.Shutdown().Error()) })
		return r
	}
	start(1, transports[1], time.Hour)
	start(2, transports[2], time.Hour)
	cut := &cutTransport{transport: transports[0]}
	strict := newStrictTransport(cut)
	leader := start(0, strict, time.Second)
	require.True(t, <-leader.LeaderCh())
	require.NoError(t, leader.Barrier(0).Error())
	return leader, strict, cut
}

// TestOnlyTheStrictCheckIgnoresOldAnswers begins a read on a leader that is cut off. Then answers
// arrive that the followers gave before the read.
func TestOnlyTheStrictCheckIgnoresOldAnswers(t *testing.T) {
	for name, strictly := range map[string]bool{"library": false, "strict": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader, strict, network := startLeader(t)
				r := reads{raft: leader}
				if strictly {
					r.strict = strict
				}
				require.NoError(t, r.verifyLeader())

				held := make(chan struct{})
				network.set(held, false)
				time.Sleep(250 * time.Millisecond) // heartbeats leave, and are answered
				network.set(nil, true)
				outcome := make(chan error)
				go func() { outcome <- r.verifyLeader() }()
				synctest.Wait()
				close(held)

				if strictly {
					require.Error(t, <-outcome)
				} else {
					require.NoError(t, <-outcome)
				}
			})
		})
	}
}

package replica

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A leader that can't go on tells a successor, which takes over at once. Otherwise the others would
// wait for an ElectionTimeout. A disk that hangs is detected by the core (raft/stall.go), and by
// liveness_disk.go for groups that have nothing to write.

// resign gives up leadership, and tells the best recently active voter, if any, to take over. It
// fails if this replica is not the leader.
func (d *driver) resign(reason string) error {
	err := d.core.Resign(reason)
	d.takeOutput(nil, nil)
	return err
}

// resignAll has every group that this node leads resign, and waits for a while until the successors
// have been told. A successor that isn't told notices by itself.
func (n *Runtime) resignAll() {
	if n.Links.Transport == nil || n.Opts.Manual { // there is no peer to tell, or no goroutine to do it
		return
	}
	timeout := time.After(n.Opts.ElectionTimeout)
	var answers []<-chan reply[struct{}]
	for _, r := range n.Replicas() {
		if r.roles.load().Role == raft.Leader {
			answers = append(answers, r.pose(resignToClose{}))
		}
	}
	if len(answers) == 0 {
		return
	}
	for _, answer := range answers {
		select {
		case <-answer:
		case <-timeout:
			return
		}
	}
	n.Links.AwaitSent(timeout)
}

// resignStopped is resign for a replica that has stopped. Of the core's output only the message to
// the successor is sent, as it needs nothing durable.
func (d *driver) resignStopped() {
	if !d.leading {
		return
	}
	d.leading = false
	d.r.Node.snapshots.tell(cancelOffers{d.r})
	if d.core.Resign("its replica has stopped") != nil {
		return
	}
	out := d.core.Output()
	d.markTransfers(out.Send)
	for i := range out.Send {
		if out.Send[i].Type == raft.MsgTransfer {
			d.r.Node.send(d.r, out.Send[i:i+1])
		}
	}
}

package replica

import (
	"context"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Tests look at a loop's state with messages that are functions.
type (
	raftFunc      func(*driver)
	snapshotsFunc func()
	questionFunc  func(*driver) error
)

func (f raftFunc) handle(d *driver)                       { f(d) }
func (f snapshotsFunc) handle(*snapshots)                 { f() }
func (f questionFunc) answer(d *driver) (struct{}, error) { return struct{}{}, f(d) }

func (r *Replica) runOnRaftLoop(f func(*driver)) { r.tell(raftFunc(f)) }
func (s *snapshots) runOnLoop(f func())          { s.tell(snapshotsFunc(f)) }

func (r *Replica) tellCore(f func(*raft.Core)) {
	r.runOnRaftLoop(func(d *driver) {
		if !r.Failed() {
			f(d.core)
		}
	})
}

// askRaftLoop is pose with a channel of errors.
func (r *Replica) askRaftLoop(f func(*driver) error) <-chan error {
	answer := make(chan error, 1)
	r.runOnRaftLoop(func(d *driver) {
		replies := make(chan reply[struct{}], 1)
		posed[struct{}]{questionFunc(f), replies}.handle(d)
		answer <- (<-replies).err
	})
	return answer
}

func (g *Group) ask(ctx context.Context, f func(*driver) error) error {
	_, err := g.query(ctx, questionFunc(f))
	return err
}

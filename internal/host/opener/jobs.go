package opener

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// recordSettings saves the ages of a store's revisions, and shares the host's settings with the other members.
func (o *Opener) recordSettings(ctx context.Context, s hosted.Store) error {
	file := s.Maintainer().OpenFile(o.Settings.FS, o.Settings.Dir)
	o.Monitor.Ages.Store(s.Group(), file.Ages())
	defer o.Monitor.Ages.Delete(s.Group())
	s.Maintainer().Record(ctx, file, o.Host.Addr("etcd"))
	return nil
}

// logLeaders logs each change of a group's leader.
func (o *Opener) logLeaders(ctx context.Context, g *replica.Group) error {
	log := o.Log.With("group", g.Name())
	var last node.RoleState
	for {
		s, err := g.AwaitRole(ctx, last.Seq)
		switch {
		case err != nil || s.Err != nil:
			return nil // the node logs why a replica stops
		case s.Ready && !last.Ready:
			log.Info("this node leads the group and serves it", "term", s.Term)
		case s.Leader == "" && last.Leader != "" && s.Term > last.Term: // as in a handover
			log.Info("the group is changing its leader", "term", s.Term)
		case s.Leader == "" && last.Leader != "":
			log.Info("the group has no leader", "term", s.Term)
		case s.Leader != "" && s.Leader.Name() != o.Settings.ID && (s.Leader != last.Leader || s.Term != last.Term):
			log.Info("another node leads the group", "leader", s.Leader, "term", s.Term)
		}
		last = s
	}
}
